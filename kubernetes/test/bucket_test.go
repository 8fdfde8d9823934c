package test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// The manual's volume shows a bucket to pods on two nodes, each of which gets a mount only when it needs one. When the volume is deleted, all
// that was made for it goes, and the bucket has every write. Pods without the claim are refused.
func bucket(t *testing.T, n node) {
	stored := n.serveBucket("lake", "my-bucket", 9001)
	if err := os.WriteFile(filepath.Join(stored, "old"), []byte("theirs\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	n.apply(volumeOfManual(t, "lake", 9001))
	strangers := n.strangers()
	start := func(name, on string) {
		n.apply(fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %s}, spec: {nodeSelector: {kubernetes.io/hostname: %s}, terminationGracePeriodSeconds: 0,
  containers: [{name: c, image: "localhost/busybox:1", command: [sleep, "100000"], volumeMounts: [{name: v, mountPath: /data}]}],
  volumes: [{name: v, persistentVolumeClaim: {claimName: lake}}]}}`, name, on))
		n.awaitSaid("theirs", "exec", name, "--", "cat", "/data/old")
	}
	mountsAre := func(want string) {
		n.await(time.Minute, "mounts on "+want, func() (string, bool) {
			said := n.says("get", "pods", "-n", "goosefs-system", "-l", "role=goosefs-fuse", "-o", "jsonpath={.items[*].spec.nodeName}")
			return said, said == want
		})
	}
	n.awaitSaid("programs can use the dataset", "get", "events", "--field-selector", "involvedObject.name=lake,involvedObject.kind=PersistentVolumeClaim")
	mountsAre("")
	start("lake-writer", "n1")
	mountsAre("n1")
	runtime := n.kubectl("get", "pv", "lake", "-o", `jsonpath={.metadata.annotations.goosefs\.io/runtime}`)
	strangers.wantRefused("goosefs-system", "release="+runtime, "fs cat /old", "fs rm /old", "fs copyFromLocal /etc/passwd /added")
	n.kubectl("delete", "namespace", strangers.namespace, "--wait=false")
	n.kubectl("exec", "lake-writer", "--", "sh", "-c", "mkdir /data/out && seq 300000 >/data/out/numbers")
	start("lake-reader", "n2")
	n.kubectl("delete", "pod", "lake-writer")
	n.kubectl("exec", "lake-reader", "--", "sh", "-c", "seq 300000 | cmp - /data/out/numbers")
	mountsAre("n2")

	// A new pod gets the options as they are now, beside one that keeps the earlier ones.
	n.kubectl("patch", "pv", "lake", "--type=json", "-p", `[{"op": "add", "path": "/spec/mountOptions/-", "value": "uid=77"}]`)
	start("lake-owner", "n2")
	if got := n.kubectl("exec", "lake-owner", "--", "stat", "-c%u", "/data/old") + n.kubectl("exec", "lake-reader", "--", "stat", "-c%u", "/data/old"); !strings.HasPrefix(got, "77\n") || strings.HasSuffix(got, "\n77\n") {
		t.Errorf("the new pod and the old one see the owners\n%s", got)
	}
	n.kubectl("delete", "pod", "lake-owner")

	n.kubectl("delete", "pv/lake", "pvc/lake", "--wait=false")
	n.kubectl("exec", "lake-reader", "--", "sh", "-c", "echo last >/data/last")
	n.kubectl("delete", "pod", "lake-reader")
	n.awaitSaid("NotFound", "get", "pv", "lake")
	if said := n.kubectl("get", "pods,datasets,goosefsruntimes", "-A", "-o", "name"); strings.Contains(said, "bucket-lake") {
		t.Errorf("the volume is gone, and there are\n%s", said)
	}
	n.await(time.Minute, "its keys, labels and folders go", func() (string, bool) {
		said := n.says("get", "secrets,pvc,nodes", "-n", "goosefs-system", "--show-labels") + n.onEach("ls /var/lib/goosefs*/goosefs-system 2>/dev/null; true")
		return said, !strings.Contains(said, "bucket-lake")
	})
	n.kubectl("delete", "secret", "lake")
	n.run("sh", "-c", `cd "$0" && seq 300000 | cmp - out/numbers`, stored)
	if got := n.run("sh", "-c", `cd "$0" && find . -name .sgwtmp -prune -o -type f -print | sort && cat old last`, stored); got != "./last\n./old\n./out/numbers\ntheirs\nlast\n" {
		t.Errorf("the bucket has\n%s", got)
	}
}

// ofManual returns the blocks of code in a section of one of the manual's pages on Kubernetes.
func ofManual(t *testing.T, page, section string) (blocks []string) {
	text, err := os.ReadFile("../../docs/" + page + "/kubernetes.md")
	_, rest, _ := strings.Cut(string(text), "# "+section+"\n")
	rest, _, _ = strings.Cut(rest, "\n#")
	for _, block := range regexp.MustCompile(`(?m)(?:^    .*\n)+`).FindAllString(rest, -1) {
		blocks = append(blocks, regexp.MustCompile(`(?m)^    `).ReplaceAllString(block, ""))
	}
	if blocks == nil {
		t.Fatalf("the manual has no code in %s: %v", section, err)
	}
	return blocks
}

// volumeOfManual is the manual's volume, its claim and its Secret, under a name and for the server at a port of n1.
func volumeOfManual(t *testing.T, name string, port int) string {
	return strings.NewReplacer("https://s3.us-east-1.amazonaws.com", fmt.Sprint("http://10.0.0.11:", port), "YOUR-ID", "id", "YOUR-SECRET", "made-up", "lake", name).
		Replace(ofManual(t, "start", "A bucket as a volume")[0])
}

// serveBucket runs an S3 server on n1, outside of Kubernetes, in a folder below /mnt/shared. It ends with the node. The result is where the
// host has the objects of its bucket.
func (n node) serveBucket(folder, name string, port int) string {
	n.t.Helper()
	shared := filepath.Join(n.folder, "shared", folder)
	stored := filepath.Join(shared, "buckets", name)
	n.run("mkdir", "-p", stored)
	n.run("cp", "../../bin/versitygw", shared)
	n.run("node/on", n.folder, "n1", "sh", "-c", fmt.Sprintf(
		"cd /mnt/shared/%s; ./versitygw --quiet --access id --secret made-up --port 10.0.0.11:%d posix $PWD/buckets >log 2>&1 </dev/null &", folder, port))
	return stored
}

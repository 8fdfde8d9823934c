package test

import (
	"os/exec"
	"strings"
	"time"
)

// replaceMounts deletes the pod that serves a mount, and the driver's, while a program reads. It notices nothing.
func replaceMounts(n node, sums string) {
	n.t.Helper()
	host := n.kubectl("get", "pod", "hbase-reader", "-o", "jsonpath={.spec.nodeName}")
	reading := n.startReading(sums)
	for _, of := range []struct{ namespace, labels string }{
		{"default", "release=hbase,role=goosefs-fuse"},
		{"goosefs-system", "app=goosefs-csi"},
		{"default", "release=hbase,role=goosefs-fuse"},
	} {
		pods := []string{"get", "pod", "-n", of.namespace, "-l", of.labels, "--field-selector", "spec.nodeName=" + host}
		old := n.kubectl(append(pods, "-o", "jsonpath={.items[0].metadata.name}")...)
		n.kubectl("delete", "pod", "-n", of.namespace, old, "--wait=false")
		took := n.await(time.Minute, "another pod takes the place of "+old, func() (string, bool) {
			said := n.says(append(pods, "--no-headers")...)
			return said, strings.Contains(said, "1/1") && !strings.Contains(said, old)
		})
		n.t.Logf("%s was replaced within %s", old, took.Round(100*time.Millisecond))
	}
	reading.end()
}

// showParts has a pod see parts of a dataset: by a volume that it describes itself, one that is a file, and a subPath of the claim.
func showParts(n node, sums string) {
	n.t.Helper()
	n.apply(`{apiVersion: v1, kind: Pod, metadata: {name: parts}, spec: {restartPolicy: Never, terminationGracePeriodSeconds: 0,
  containers: [{name: parts, image: "localhost/busybox:1",
    command: [sh, -c, "cd /folder && sha256sum ./more/notes.txt && cd / && sha256sum ./CHANGES.md && cd /sub && sha256sum ./hbase-src.tar.gz; touch /folder/x"],
    volumeMounts: [{name: folder, mountPath: /folder}, {name: file, mountPath: /CHANGES.md}, {name: data, mountPath: /sub, subPath: hbase/more, readOnly: true}]}],
  volumes: [{name: folder, csi: {driver: csi.goosefs.io, readOnly: true, volumeAttributes: {dataset: hbase, path: /hbase}}},
    {name: file, csi: {driver: csi.goosefs.io, volumeAttributes: {dataset: hbase, path: /hbase/CHANGES.md}}},
    {name: data, persistentVolumeClaim: {claimName: hbase}}]}}`)
	n.await(time.Minute, "the pod has ended", func() (string, bool) {
		said := n.says("get", "pod", "parts", "--no-headers")
		return said, strings.Contains(said, "Error") // touch fails
	})
	want := "touch: /folder/x: Read-only file system\n"
	for _, name := range []string{"./more/notes.txt", "./CHANGES.md", "./more/hbase-src.tar.gz"} {
		i := strings.Index(sums, "  "+name+"\n")
		sum := sums[i-64 : i]
		if said := n.kubectl("logs", "parts"); !strings.Contains(said, sum) || !strings.Contains(said, want) {
			n.t.Errorf("the pod says\n%s\nwhich has no %s of %s, or no %q", said, sum, name, want)
		}
	}
	n.kubectl("delete", "pod", "parts", "--timeout=180s")
}

// reading is a program in the pod hbase-reader that reads all files again and again.
type reading struct {
	n    node
	cmd  *exec.Cmd
	out  *strings.Builder
	sums string
}

func (n node) startReading(sums string) reading {
	n.t.Helper()
	r := reading{n, n.command("kubectl", "exec", "hbase-reader", "--", "sh", "-c",
		`while :; do (cd /data/hbase && ls -R >/dev/null && find . -type f | sort | xargs sha256sum) || exit 1; rm /tmp/end 2>/dev/null && break; done`), &strings.Builder{}, sums}
	r.cmd.Stdout, r.cmd.Stderr = r.out, r.out
	if err := r.cmd.Start(); err != nil {
		n.t.Fatal(err)
	}
	return r
}

// end wants that the program has read the right bytes, and has met no error.
func (r reading) end() {
	r.n.t.Helper()
	r.n.kubectl("exec", "hbase-reader", "--", "touch", "/tmp/end")
	err := r.cmd.Wait()
	passes := strings.Count(r.out.String(), r.sums)
	if err != nil || passes == 0 || strings.ReplaceAll(r.out.String(), r.sums, "") != "" {
		r.n.t.Fatalf("the reader noticed: %v\n%s", err, r.out)
	}
	r.n.t.Logf("all files were read %d times", passes)
}

package test

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// A Dataset and a GooseFSRuntime, as people wrote them for Fluid, lead to a cluster whose files pods read, whatever becomes of the
// leading master; and nothing is left of them when they are deleted.
func seed(t *testing.T, n node, sums string) {
	began := time.Now()
	n.kubectl("create", "-f", "testdata/dataset.yaml")
	n.kubectl("create", "-f", "testdata/runtime.yaml")
	n.await(3*time.Minute, "all pods run", func() (string, bool) {
		pods := n.says("get", "pod", "-l", "release=hbase", "--no-headers")
		return pods, len(regexp.MustCompile(`(?m)^hbase-(master-[0-2]|worker-[0-2]|fuse-\w+) +1/1 +Running`).FindAllString(pods, -1)) == 8
	})
	n.await(time.Minute, "the tables", func() (string, bool) {
		tables := n.says("get", "goosefsruntime", "hbase") + n.says("get", "dataset", "hbase")
		return tables, regexp.MustCompile(`^NAME +MASTER PHASE +WORKER PHASE +FUSE PHASE +AGE
hbase +Ready +Ready +Ready +\w+
NAME +UFS TOTAL SIZE +CACHED +CACHE CAPACITY +CACHED PERCENTAGE +PHASE +AGE
hbase +64\.02MiB +0\.00B +6\.00GiB +0\.0% +Bound +\w+
$`).MatchString(tables)
	})
	t.Logf("ready after %s", time.Since(began).Round(time.Second))

	if said := n.kubectl("get", "pod", "-l", "release=hbase", "-o", "jsonpath={range .items[*]}{.status.qosClass} {.spec.priority},{end}"); said != strings.Repeat("Burstable 1000000000,", 8) {
		t.Errorf("the pods have %s", said)
	}

	leader := ""
	for i := range 3 {
		info := n.kubectl("exec", fmt.Sprintf("hbase-master-%d", i), "--", "bash", "-c", "goosefs fs masterInfo")
		m := regexp.MustCompile(`^current leader master: (hbase-master-[0-2]):26000
All masters: \[hbase-master-0:26000, hbase-master-1:26000, hbase-master-2:26000\]
$`).FindStringSubmatch(info)
		if m == nil || leader != "" && m[1] != leader {
			t.Fatalf("hbase-master-%d says, and another said %q:\n%s", i, leader, info)
		}
		leader = m[1]
	}

	n.read("hbase", sums)

	reading := n.startReading(sums)
	n.kubectl("delete", "pod", leader, "--wait=false")
	took := n.await(30*time.Second, "another master leads", func() (string, bool) {
		said := n.says("exec", other(leader), "--", "goosefs", "fs", "masterInfo")
		return said, strings.HasPrefix(said, "current leader master: hbase") && !strings.HasPrefix(said, "current leader master: "+leader)
	})
	t.Logf("another master leads after %s", took.Round(100*time.Millisecond))
	reading.end()
	n.await(2*time.Minute, "the master is back", func() (string, bool) {
		said := n.says("get", "pod", leader, "--no-headers")
		return said, strings.Contains(said, "1/1")
	})

	replaceMounts(n, sums)
	showParts(n, sums)

	n.kubectl("delete", "pod", "hbase-reader", "--grace-period=1")
	began = time.Now()
	n.kubectl("delete", "-f", "testdata/runtime.yaml", "-f", "testdata/dataset.yaml", "--timeout=180s")
	n.await(time.Minute, "nothing is left", func() (string, bool) {
		left := n.says("get", "all,configmap,pvc,pv,goosefsruntime,dataset", "-l", "release=hbase", "-o", "name") + n.left("/mnt/disk1", "hbase")
		return left, left == ""
	})
	t.Logf("gone after %s", time.Since(began).Round(time.Second))
}

// read has the pod CLAIM-reader read all files through the claim of a dataset.
func (n node) read(claim, sums string) {
	n.t.Helper()
	n.apply(`{apiVersion: v1, kind: Pod, metadata: {name: ` + claim + `-reader}, spec: {
  nodeSelector: {kubernetes.io/hostname: n2}, # Seed replaces the driver there, while others replace mounts on n1
  containers: [{name: reader, image: "localhost/busybox:1", command: [sleep, "100000"], volumeMounts: [{name: data, mountPath: /data}],
    resources: {limits: {memory: 32Mi}}}], # too little for the kernel to keep the files
  volumes: [{name: data, persistentVolumeClaim: {claimName: ` + claim + `}}]}}`)
	n.await(time.Minute, "the pod runs", func() (string, bool) {
		said := n.says("get", "pod", claim+"-reader", "--no-headers")
		return said, strings.Contains(said, "Running")
	})
	if got := n.kubectl("exec", claim+"-reader", "--", "sh", "-c", "cd /data/hbase && find . -type f | sort | xargs sha256sum"); got != sums {
		n.t.Fatalf("the pod reads\n%s\nwant\n%s", got, sums)
	}
}

func other(master string) string {
	if master == "hbase-master-0" {
		return "hbase-master-1"
	}
	return "hbase-master-0"
}

// left lists what the nodes have of a dataset of the namespace default: its folder below a tier, its sockets and its mounts.
func (n node) left(tier, dataset string) string {
	n.t.Helper()
	return n.onEach(fmt.Sprintf(`ls -d %s/default/%s /run/goosefs/default/%[2]s 2>/dev/null; grep -F -e /default/%[2]s/ -e default-%[2]s /proc/mounts; true`, tier, dataset))
}

// serveSource runs a web server with files in a pod, and returns what sha256sum is to say of them.
func (n node) serveSource() string {
	n.t.Helper()
	root := n.t.TempDir()
	random, sums := rand.NewChaCha8([32]byte{1}), ""
	for _, f := range []struct {
		name string
		size int
	}{{"CHANGES.md", 5000}, {"hbase-bin.tar.gz", 60 << 20}, {"more/hbase-src.tar.gz", 4 << 20}, {"more/notes.txt", 11000}} {
		data := make([]byte, f.size)
		random.Read(data)
		file := filepath.Join(root, "data/apache/hbase/stable", f.name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			n.t.Fatal(err)
		}
		if err := os.WriteFile(file, data, 0o644); err != nil {
			n.t.Fatal(err)
		}
		sum := sha256.Sum256(data)
		sums += hex.EncodeToString(sum[:]) + "  ./" + f.name + "\n"
	}
	n.run("go", "build", "-o", filepath.Join(root, "source"), "./source")
	n.run("node/image", n.folder, "localhost/source:1", root, "/source")
	n.apply(`{apiVersion: v1, kind: Pod, metadata: {name: source, labels: {app: source}}, spec: {
  terminationGracePeriodSeconds: 0, containers: [{name: source, image: "localhost/source:1"}]}}`)
	n.apply(`{apiVersion: v1, kind: Service, metadata: {name: source}, spec: {selector: {app: source}, ports: [{port: 80}]}}`)
	return sums
}

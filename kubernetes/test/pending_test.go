package test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// parked is a writable dataset d with one master and one worker. Its file f is acknowledged, and cannot be stored while the store has
// another program's file of that name.
type parked struct {
	node
	stored string // where f is to arrive
}

const parkedLength = 2 << 20

// parkFile writes f in two halves, and calls meanwhile between them.
func parkFile(n node, namespace string, meanwhile func(node)) parked {
	n = n.in(namespace)
	p := parked{n, filepath.Join(n.folder, "shared", namespace, "f")}
	n.run("mkdir", "-m", "777", filepath.Dir(p.stored))
	const on = "nodeSelector: {kubernetes.io/hostname: n1}"
	n.apply(fmt.Sprintf(`{apiVersion: data.fluid.io/v1alpha1, kind: Dataset, metadata: {name: d}, spec: {accessModes: [ReadWriteMany],
  mounts: [{name: out, mountPoint: "local:///mnt/shared/%s"}]}}`, namespace))
	n.apply(`{apiVersion: data.fluid.io/v1alpha1, kind: GooseFSRuntime, metadata: {name: d}, spec: {replicas: 1, fuse: {` + on + `},
  tieredstore: {levels: [{mediumtype: HDD, path: /mnt/disk1, quota: 1G}]}}}`)
	n.awaitSaid("Bound", "get", "pvc", "d", "-o", "jsonpath={.status.phase}")
	n.apply(`{apiVersion: v1, kind: Pod, metadata: {name: writer}, spec: {` + on + `, terminationGracePeriodSeconds: 0,
  volumes: [{name: d, persistentVolumeClaim: {claimName: d}}],
  containers: [{name: writer, image: "localhost/busybox:1", volumeMounts: [{name: d, mountPath: /data}], command: [sh, -c,
    "half() { head -c 1048576 /dev/zero; }; { half; echo half >&2; until [ -e /tmp/go ]; do sleep 0.2; done; half; } |
     dd of=/data/out/f bs=64k conv=fsync && echo acknowledged; sleep 100000"]}]}}`)
	n.awaitSaid("half", "logs", "writer")
	meanwhile(n)
	if err := os.WriteFile(p.stored, []byte("theirs"), 0o666); err != nil {
		n.t.Fatal(err)
	}
	n.kubectl("exec", "writer", "--", "touch", "/tmp/go")
	n.awaitSaid("acknowledged", "logs", "writer")
	n.kubectl("delete", "pod", "writer")
	return p
}

func (n node) awaitSaid(words string, args ...string) {
	n.t.Helper()
	n.await(5*time.Minute, fmt.Sprintf("%v says %q", args, words), func() (string, bool) {
		said := n.says(args...)
		return said, strings.Contains(said, words)
	})
}

// awaitWait returns when the runtime says that its deletion waits, and how to end that.
func (p parked) awaitWait() {
	p.t.Helper()
	for _, words := range []string{"waits for 1 pending change(s) with 2.0 MiB", "goosefs.io/discard-pending=true"} {
		p.awaitSaid(words, "get", "goosefsruntime", "d", "-o", "jsonpath={.status.conditions[*].message}")
	}
}

// arrives takes the other program's file away, and waits for f.
func (p parked) arrives() {
	p.t.Helper()
	if err := os.Remove(p.stored); err != nil {
		p.t.Fatal(err)
	}
	p.await(3*time.Minute, "the file is stored", func() (string, bool) {
		data, err := os.ReadFile(p.stored)
		return fmt.Sprint(len(data), err), len(data) == parkedLength
	})
}

// A file outlives the mount's pod while it is open, and the master's pod while it is pending. No eviction takes its only copy, and the
// deletion of the runtime waits for it.
func deleteRuntime(n node) {
	p := parkFile(n, "runtime-goes", func(n node) { n.kubectl("delete", "pod", "-l", "role=goosefs-fuse", "--timeout=180s") })
	for _, role := range []string{"master", "worker"} {
		p.awaitSaid("<0>", "get", "pdb", "d-"+role, "-o", "jsonpath=<{.spec.maxUnavailable}>")
		evict := p.command("kubectl", "create", "--raw", "/api/v1/namespaces/"+p.namespace+"/pods/d-"+role+"-0/eviction", "-f", "-")
		evict.Stdin = strings.NewReader(`{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "d-` + role + `-0"}}`)
		if said, err := evict.CombinedOutput(); err == nil || !strings.Contains(string(said), "disruption budget") {
			p.t.Errorf("the eviction of the %s: %v: %s", role, err, said)
		}
	}
	p.deletePods("d-master-0")
	p.kubectl("delete", "goosefsruntime/d", "dataset/d", "--wait=false")
	p.awaitWait()
	p.arrives()
	p.awaitSaid("No resources", "get", "goosefsruntime,pvc,pods")
	if left := p.onEach("ls -d /var/lib/goosefs/" + p.namespace + " 2>/dev/null; true"); left != "" {
		p.t.Errorf("the nodes keep %s", left)
	}
}

// Kubernetes deletes all pods of a namespace at once. Master and worker stay until the file is stored.
func deleteNamespace(n node) {
	p := parkFile(n, "namespace-goes", func(node) {})
	p.kubectl("delete", "namespace", p.namespace, "--wait=false")
	p.awaitWait()
	p.awaitSaid("handing over before the stop", "logs", "d-worker-0")
	p.arrives()
	p.awaitSaid("NotFound", "get", "namespace", p.namespace)
	if left := p.onEach("ls -d /var/lib/goosefs/namespace-goes /mnt/disk1/namespace-goes 2>/dev/null; true"); left != "" {
		p.t.Errorf("the nodes keep %s", left)
	}
}

// A deletion in the foreground, as Argo CD makes it, has Kubernetes delete the services and pods of a runtime at once.
func deleteInForeground(n node) {
	p := parkFile(n, "foreground", func(node) {})
	p.kubectl("delete", "goosefsruntime/d", "dataset/d", "--cascade=foreground", "--wait=false")
	p.awaitWait()
	p.awaitSaid("handing over before the stop", "logs", "d-worker-0")
	p.arrives()
	p.awaitSaid("No resources", "get", "goosefsruntime,pvc,pods")
	if left := p.onEach("ls -d /var/lib/goosefs/foreground /mnt/disk1/foreground 2>/dev/null; true"); left != "" {
		p.t.Errorf("the nodes keep %s", left)
	}
}

// The annotation ends the wait, and the other program's file stays.
func discardPending(n node) {
	p := parkFile(n, "discards", func(node) {})
	p.kubectl("delete", "goosefsruntime/d", "dataset/d", "--wait=false")
	p.awaitWait()
	p.kubectl("annotate", "goosefsruntime", "d", "goosefs.io/discard-pending=true")
	p.awaitSaid("No resources", "get", "goosefsruntime,pvc,pods")
	if data, err := os.ReadFile(p.stored); string(data) != "theirs" {
		p.t.Errorf("the store has %d other bytes: %v", len(data), err)
	}
}

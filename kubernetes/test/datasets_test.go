package test

import (
	"strings"
	"testing"
)

// Another namespace reads a writable dataset, and cannot write to it. It follows an edit of the owner's folder, and gets its bytes again
// after the owner was scaled to no workers with a file pending.
func sharedDataset(t *testing.T, n node) {
	owner, reader := n.in("owner"), n.in("reader")
	onNode := func(script string) string { return n.run("node/on", n.folder, "n1", "sh", "-c", script) }
	onNode("mkdir -p /mnt/owner && cd /mnt/owner && mkdir -m 777 v1 v2 && echo one >v1/f && echo two >v2/f && touch -r v1/f v2/f")
	const here = "nodeSelector: {kubernetes.io/hostname: n1}"
	use := func(folder string) {
		owner.apply(`{apiVersion: data.fluid.io/v1alpha1, kind: Dataset, metadata: {name: d, annotations: {goosefs.io/shared-with: reader}},
  spec: {accessModes: [ReadWriteMany], mounts: [{name: src, mountPoint: "local:///mnt/owner/` + folder + `"}]}}`)
	}
	use("v1")
	owner.apply(`{apiVersion: data.fluid.io/v1alpha1, kind: GooseFSRuntime, metadata: {name: d}, spec: {replicas: 1,
  master: {` + here + `}, worker: {` + here + `}, fuse: {` + here + `}, tieredstore: {levels: [{mediumtype: HDD, path: /mnt/owner/cache, quota: 1G}]}}}`)
	reader.apply(`{apiVersion: data.fluid.io/v1alpha1, kind: Dataset, metadata: {name: ref}, spec: {mounts: [{name: ref, mountPoint: "dataset://owner/d"}]}}`)
	reader.awaitSaid("is Bound", "get", "dataset", "ref", "-o", "jsonpath=is {.status.phase}")
	reader.apply(`{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {` + here + `, terminationGracePeriodSeconds: 0,
  containers: [{name: c, image: "localhost/busybox:1", command: [sleep, "100000"], volumeMounts: [{name: v, mountPath: /data}, {name: v, mountPath: /part, subPath: src}]}],
  volumes: [{name: v, persistentVolumeClaim: {claimName: ref, readOnly: true}}]}}`)
	reader.awaitSaid("one", "exec", "p", "--", "cat", "/data/src/f")
	if said := reader.says("exec", "p", "--", "touch", "/data/src/x", "/part/x"); strings.Count(said, "Read-only file system") != 2 {
		t.Errorf("the reader has written: %s", said)
	}

	use("v2")
	reader.awaitSaid("two", "exec", "p", "--", "cat", "/data/src/f")

	owner.kubectl("exec", "d-master-0", "--", "sh", "-c",
		"head -c 2000000 /dev/zero >/tmp/new && goosefs fs -Dgoosefs.user.file.writetype.default=ASYNC_THROUGH copyFromLocal /tmp/new /src/new")
	owner.kubectl("scale", "goosefsruntime", "d", "--replicas=0")
	owner.awaitSaid("NotFound", "get", "pod", "d-worker-0")
	if got := onNode("wc -c </mnt/owner/v2/new"); got != "2000000\n" {
		t.Errorf("the source has %s bytes", got)
	}
	owner.kubectl("scale", "goosefsruntime", "d", "--replicas=1")
	reader.awaitSaid("2000000", "exec", "p", "--", "sh", "-c", "cat /data/src/new | wc -c")

	owner.kubectl("annotate", "dataset", "d", "goosefs.io/shared-with-")
	reader.awaitSaid("NotShared", "get", "dataset", "ref", "-o", "jsonpath={.status.conditions[*].reason}")
	reader.kubectl("delete", "pod", "p")
	reader.awaitSaid("NotFound", "get", "pv", "reader.ref.reference")
	n.kubectl("delete", "namespace", "owner", "reader", "--wait=false")
}

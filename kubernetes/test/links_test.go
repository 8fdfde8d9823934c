package test

import (
	"fmt"
	"strings"
	"testing"
)

// A link below an allowed folder of the nodes leads to another place in that folder, and not out of it.
func links(t *testing.T, n node) {
	n = n.in("links")
	onNode := func(script string) string { return n.run("node/on", n.folder, "n1", "sh", "-c", script) }
	onNode(`mkdir -p /mnt/links/data /mnt/links/disk /outside/links/d/d-worker-0 && echo inside >/mnt/links/data/f && echo outside >/outside/links/d/d-worker-0/f &&
  ln -s /mnt/links/data /mnt/links/source && ln -s /mnt/links/disk /mnt/links/tier && ln -s /outside /mnt/links/out`)
	const here = "{nodeSelector: {kubernetes.io/hostname: n1}}"
	use := func(source, tier string) {
		n.apply(fmt.Sprintf(`{apiVersion: data.fluid.io/v1alpha1, kind: Dataset, metadata: {name: d}, spec: {mounts: [{name: a, mountPoint: "local:///mnt/links/%s"}]}}
---
{apiVersion: data.fluid.io/v1alpha1, kind: GooseFSRuntime, metadata: {name: d}, spec: {replicas: 1, master: %[3]s, worker: %[3]s, fuse: %[3]s,
  tieredstore: {levels: [{mediumtype: HDD, path: /mnt/links/%[2]s, quota: 1G}]}}}`, source, tier, here))
	}
	conditions := []string{"get", "dataset", "d", "-o", "jsonpath={.status.conditions[*].message}"}

	use("out", "out")
	n.awaitSaid("a symbolic link may lead out of the allowed folder", conditions...)
	use("missing", "tier")
	n.awaitSaid("/mnt/links/missing is not a directory", "get", "events")
	use("source", "tier")
	n.awaitSaid("inside", "exec", "d-master-0", "--", "goosefs", "fs", "cat", "/a/f")
	if onNode("find /mnt/links/disk -type f") == "" {
		t.Error("the worker has nothing in its tier")
	}

	n.kubectl("delete", "goosefsruntime/d", "dataset/d", "--timeout=300s")
	want := "/mnt/links/data /mnt/links/data/f /mnt/links/disk /mnt/links/out /mnt/links/source /mnt/links/tier /outside/links /outside/links/d " +
		"/outside/links/d/d-worker-0 /outside/links/d/d-worker-0/f"
	if got := strings.Join(strings.Fields(onNode("find /mnt/links /outside -mindepth 1 | LC_ALL=C sort")), " "); got != want {
		t.Errorf("the node has %s", got)
	}
}

package test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var snapshotFiles = flag.Int("snapshot-files", 0, "how many files the snapshot has; above 0, a pod's time to read them is measured, too")

// A pod reads a snapshot from its image, whatever has become of the source, and while the pod that serves the mount is replaced.
func snapshot(t *testing.T, n node) {
	n = n.in("snapshot")
	source := filepath.Join(n.folder, "n1/mnt/snapshot/source")
	random, content := rand.NewChaCha8([32]byte{}), make([]byte, 100<<10)
	for i := range max(*snapshotFiles, 200) {
		at := filepath.Join(source, fmt.Sprintf("d%03d/f%05d", i/100, i))
		random.Read(content)
		if err := os.MkdirAll(filepath.Dir(at), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(at, content, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	const here = "nodeSelector: {kubernetes.io/hostname: n1}"
	n.apply(`{apiVersion: data.fluid.io/v1alpha1, kind: Dataset, metadata: {name: d}, spec: {mounts: [{name: src, mountPoint: "local:///mnt/snapshot/source"}]}}
---
{apiVersion: data.fluid.io/v1alpha1, kind: GooseFSRuntime, metadata: {name: d}, spec: {replicas: 1,
  master: {` + here + `}, worker: {` + here + `}, fuse: {` + here + `}, tieredstore: {levels: [{mediumtype: SSD, path: /mnt/snapshot/cache, quota: 8G}]}}}`)
	n.awaitSaid("is Bound", "get", "dataset", "d", "-o", "jsonpath=is {.status.phase}")
	n.kubectl("exec", "d-master-0", "--", "sh", "-c", "goosefs snapshot create /src v1 && goosefs snapshot image --load v1")
	n.apply(`{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {` + here + `, terminationGracePeriodSeconds: 0,
  containers: [{name: c, image: "localhost/busybox:1", command: [sleep, "100000"], volumeMounts: [{name: v, mountPath: /v1}, {name: local, mountPath: /local}]}],
  volumes: [{name: v, csi: {driver: csi.goosefs.io, volumeAttributes: {dataset: d, snapshot: v1}}}, {name: local, hostPath: {path: /mnt/snapshot/source}}]}}`)
	n.awaitSaid(" /v1 ", "exec", "p", "--", "cat", "/proc/mounts")
	inPod := func(script string) string { return n.kubectl("exec", "p", "--", "sh", "-c", script) }
	if mount := inPod("grep ' /v1 ' /proc/mounts"); !strings.Contains(mount, " erofs ro") {
		t.Errorf("the pod has %s", mount)
	}
	if *snapshotFiles > 0 {
		measureEpochs(t, inPod)
	}

	const sums = "find d000 d001 -type f | sort | xargs sha256sum"
	want := inPod("cd /local && " + sums + " && echo changed >d000/f00000 && rm -r d001")
	n.kubectl("delete", "pod", "-l", "role=goosefs-fuse", "--timeout=180s")
	if got := inPod("cd /v1 && " + sums); got != want {
		t.Errorf("the snapshot has\n%s\nwant\n%s", got, want)
	}
	n.kubectl("delete", "pod", "p")
	n.kubectl("delete", "namespace", "snapshot", "--wait=false")
}

// measureEpochs logs how long eight processes take for all files in random order, in the snapshot and in the folder that it is of.
func measureEpochs(t *testing.T, inPod func(script string) string) {
	const rounds = 5
	inPod("cd /local && find . -type f | shuf >/tmp/files && sync")
	times := map[string][]time.Duration{}
	for range rounds {
		for _, folder := range []string{"/local", "/v1"} {
			if err := os.WriteFile("/proc/sys/vm/drop_caches", []byte("3"), 0); err != nil {
				t.Fatal(err)
			}
			said := inPod("cd " + folder + " && for epoch in 1 2; do time -f %e xargs -P 8 -n 500 cat </tmp/files >/dev/null || exit; done")
			for i, seconds := range strings.Fields(said) {
				took, err := time.ParseDuration(seconds + "s")
				if err != nil {
					t.Fatal(said)
				}
				key := []string{"from disk", "warm"}[i] + folder
				times[key] = append(times[key], took)
			}
		}
	}
	for _, epoch := range []string{"from disk", "warm"} {
		local, image := slices.Sorted(slices.Values(times[epoch+"/local"])), slices.Sorted(slices.Values(times[epoch+"/v1"]))
		t.Logf("%s: the snapshot takes %.2f of the folder's time: %v, %v", epoch, image[rounds/2].Seconds()/local[rounds/2].Seconds(), image, local)
	}
}

package test

import (
	"os"
	"strings"
	"testing"
	"time"
)

// The operator takes over what Fluid has left: its pods, its volume and its finalizers; and a DataLoad caches the dataset.
func adopt(t *testing.T, n node, sums string) {
	left, err := os.ReadFile("testdata/fluid.yaml")
	if err != nil {
		t.Fatal(err)
	}
	n.onEach("mkdir -p /mnt/journal")
	n.apply(string(left))
	n.await(2*time.Minute, "the operator has taken over", func() (string, bool) {
		said := n.says("get", "dataset/old", "goosefsruntime/old", "-o", "jsonpath={range .items[*]}{.status.phase}{.status.masterPhase}{.status.fusePhase} {end}") +
			n.says("get", "pv", "default-old", "-o", "jsonpath={.spec.csi.driver}") +
			n.says("get", "statefulset", "old-master", "-o", "jsonpath= {.spec.template.spec.containers[*].name}")
		return said, said == "Bound ReadyReady csi.goosefs.io goosefs-master"
	})
	n.kubectl("wait", "--for=jsonpath={.status.phase}=Complete", "dataload/warm", "--timeout=180s")
	n.await(time.Minute, "all is cached", func() (string, bool) {
		said := n.says("get", "dataset", "old", "--no-headers")
		return said, strings.Contains(said, "100.0%")
	})
	if n.onEach("ls /mnt/journal/journal 2>/dev/null; true") == "" {
		t.Error("the master does not keep its journal on the volume that it was given")
	}
	n.read("old", sums)
	// A pod that uses the dataset does not keep it from being deleted.
	n.kubectl("delete", "goosefsruntime/old", "dataset/old", "dataload/warm", "--timeout=180s")
	n.kubectl("delete", "pod", "old-reader", "--grace-period=1", "--timeout=180s")
	n.kubectl("delete", "pv", "journal", "--timeout=180s")
	n.await(30*time.Second, "nothing is left", func() (string, bool) {
		left := n.left("/dev/shm", "old") + n.says("get", "pv/default-old", "pvc/old", "pvc/journal-old-master-0", "--ignore-not-found", "-o", "name")
		return left, left == ""
	})
}

// Objects whose finalizers nobody removes since Fluid is gone can be deleted.
func deleteOrphans(n node) {
	n.apply(`{apiVersion: data.fluid.io/v1alpha1, kind: Dataset, metadata: {name: left, finalizers: [fluid-dataset-controller-finalizer]},
  spec: {mounts: [{mountPoint: "https://example.org/data/", name: data}]}}`)
	n.apply(`{apiVersion: data.fluid.io/v1alpha1, kind: GooseFSRuntime, metadata: {name: left, finalizers: [goosefs-runtime-controller-finalizer]}, spec: {replicas: 0}}`)
	n.kubectl("delete", "goosefsruntime/left", "dataset/left", "--timeout=180s")
}

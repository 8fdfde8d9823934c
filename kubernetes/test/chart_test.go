package test

import (
	"strings"
	"testing"
	"time"
)

// The operator that the chart installs, in another namespace, does what the one of kubectl apply -k did.
func chart(t *testing.T, n node) {
	if n.command("helm", "version").Run() != nil {
		t.Skip("there is no helm")
	}
	const namespace = "elsewhere"
	image := n.kubectl("get", "deployment", "goosefs-operator", "-n", "goosefs-system", "-o", "jsonpath={.spec.template.spec.containers[0].image}")
	n.kubectl("delete", "namespace/goosefs-system", "clusterrole/goosefs-operator", "clusterrolebinding/goosefs-operator",
		"mutatingwebhookconfiguration/goosefs-operator", "csidriver/csi.goosefs.io", "--timeout=180s")
	n.kubectl("create", "namespace", namespace)
	n.apply(n.run("helm", "template", "goosefs", "../chart", "--namespace", namespace, "--set", "image="+image))
	n.kubectl("rollout", "status", "-n", namespace, "deployment/goosefs-operator", "--timeout=180s")
	deleteOrphans(n)
}

// A dataset that Fluid's controller serves is left alone until that is gone.
func standDown(t *testing.T, n node) {
	n.apply(`{apiVersion: v1, kind: Namespace, metadata: {name: fluid-system}}`)
	n.apply(`{apiVersion: apps/v1, kind: Deployment, metadata: {name: goosefsruntime-controller, namespace: fluid-system}, spec: {replicas: 1,
  selector: {matchLabels: {app: fluid}}, template: {metadata: {labels: {app: fluid}}, spec: {terminationGracePeriodSeconds: 0,
  containers: [{name: controller, image: "localhost/busybox:1", command: [sleep, "100000"]}]}}}}`)
	n.apply(`{apiVersion: data.fluid.io/v1alpha1, kind: Dataset, metadata: {name: theirs}, spec: {mounts: [{mountPoint: "http://source.default.svc.cluster.local/apache/", name: data}]}}`)
	n.apply(`{apiVersion: data.fluid.io/v1alpha1, kind: GooseFSRuntime, metadata: {name: theirs}, spec: {replicas: 1}}`)
	n.await(time.Minute, "the operator says why it does nothing", func() (string, bool) {
		said := n.says("get", "events", "--field-selector", "involvedObject.name=theirs,reason=ServedByFluid")
		return said, strings.Contains(said, "scale it to 0")
	})
	if said := n.says("get", "statefulsets", "-o", "name"); strings.Contains(said, "theirs") {
		t.Errorf("there are two operators for one runtime: %s", said)
	}
	n.kubectl("scale", "-n", "fluid-system", "deployment", "goosefsruntime-controller", "--replicas=0")
	n.await(2*time.Minute, "it takes over", func() (string, bool) {
		said := n.says("get", "dataset", "theirs", "--no-headers")
		return said, strings.Contains(said, "Bound")
	})
	n.kubectl("delete", "goosefsruntime/theirs", "dataset/theirs", "--timeout=180s")
	n.kubectl("delete", "namespace", "fluid-system", "--timeout=180s")
}

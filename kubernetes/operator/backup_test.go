package operator

import (
	"fmt"
	"strings"
	"testing"

	"goosefs/internal/conf"

	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// A DataBackup ends as its pod does, and says what is wrong with it.
func backupRuns(t *testing.T, i *installation) {
	n := i.tenant(t)
	round := func(name, spec, phase, words string) {
		t.Helper()
		backup := n.write(`{apiVersion: data.fluid.io/v1alpha1, kind: DataBackup, metadata: {name: ` + name + `}, spec: {` + spec + `}}`)
		_, err := n.backups.Reconcile(t.Context(), ctrl.Request{NamespacedName: client.ObjectKeyFromObject(backup)})
		n.must(err)
		dataLoad{n, backup}.expect(phase, words)
	}
	end := func(status corev1.PodStatus) *corev1.Pod {
		var pods corev1.PodList
		n.must(n.admin.List(t.Context(), &pods, client.InNamespace(n.namespace), client.MatchingLabels{"role": "goosefs-backup"}))
		if len(pods.Items) != 1 {
			t.Fatalf("%d pods", len(pods.Items))
		}
		pods.Items[0].Status = status
		n.must(n.admin.Status().Update(t.Context(), &pods.Items[0]))
		return &pods.Items[0]
	}
	const good = `dataset: d, backupPath: "pvc://backups/a/../../b", runAs: {uid: 5, gid: 6}`
	round("uri", `dataset: d, backupPath: "s3://b/"`, "Failed", "write pvc://CLAIM/FOLDER")
	round("field", `dataset: d, path: "pvc://b/"`, "Failed", "spec.path: there is no such field")
	round("dataset", `dataset: {name: d}, backupPath: "pvc://b/"`, "Failed", "write the name of a Dataset")
	round("good", good, "Pending", "waits for the Dataset")
	n.runtime("replicas: 1")
	n.runs()
	n.setStatus(map[string]any{"phase": "Bound"})
	round("folder", `dataset: d, backupPath: "local:///etc"`, "Failed", "not below one that this installation allows")

	after := `runAfter: {kind: DataBackup, name: good}, ` + good
	round("good", good, "Executing", "")
	round("after", after, "Pending", "waits until DataBackup good")
	pod := end(corev1.PodStatus{Phase: corev1.PodSucceeded})
	if c := pod.Spec.Containers[0]; c.Command[len(c.Command)-1] != "/goosefs-backup/b/metadata-backup-d-"+n.namespace+".gz" || *c.SecurityContext.RunAsUser != 5 {
		t.Errorf("the pod runs %v", c)
	}
	round("good", good, "Complete", "wrote metadata-backup-d")
	round("after", after, "Executing", "")
	end(corev1.PodStatus{Phase: corev1.PodFailed, ContainerStatuses: []corev1.ContainerStatus{{Name: "backup", State: corev1.ContainerState{
		Terminated: &corev1.ContainerStateTerminated{ExitCode: 1, Message: "a line of the log\nno space left on device\n"},
	}}}})
	round("after", after, "Failed", "has failed: no space left")
}

// Masters begin with a backup only at a runtime's first start, and forgetting it then restarts none.
func restoreAtFirstStart(t *testing.T, i *installation) {
	const mounts = `mounts: [{name: data, mountPoint: "https://example.org/data/"}], `
	restores := func(n *tenant) bool {
		config := &corev1.ConfigMap{ObjectMeta: n.at("d-config")}
		n.has(config)
		return strings.Contains(config.Data[conf.SiteFile], "init.from.backup=/goosefs-backup/old.gz")
	}
	n := i.tenant(t)
	n.runtime("master: {replicas: 3}")
	n.dataset(mounts + `dataRestoreLocation: {path: "local:///mnt/old.gz"}`)
	n.refused("name the node")
	n.dataset(mounts + `dataRestoreLocation: {path: "local:///etc/old.gz", nodeName: n1}`)
	n.refused("not below one")
	n.dataset(mounts + `dataRestoreLocation: {path: "local:///mnt/b/old.gz", nodeName: n1}`)
	n.runs()
	before := n.set("master")
	if !restores(n) || before.Spec.Template.Spec.NodeSelector[corev1.LabelHostname] != "n1" || strings.Contains(fmt.Sprint(n.set("worker").Spec.Template), "goosefs-backup") {
		t.Errorf("the masters are %v", before.Spec.Template.Spec)
	}
	if n.runs(); restores(n) || n.set("master").Generation != before.Generation {
		t.Error("masters that have served would restore again, or restart")
	}

	running := i.tenant(t)
	running.runtime("replicas: 1")
	running.runs()
	running.dataset(mounts + `dataRestoreLocation: {path: "pvc://b/old.gz"}`)
	if running.runs(); restores(running) || running.set("master").Generation != 1 {
		t.Error("a running cluster is given a backup")
	}
	running.hears(1, "began without it")
}

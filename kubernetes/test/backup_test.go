package test

import (
	"strings"
	"testing"
)

// The manual's backup is restored into a new runtime, which has what only the old namespace had.
func backup(t *testing.T, n node) {
	n = n.in("archive")
	blocks := ofManual(t, "operate", "Back up and restore")
	local := strings.NewReplacer("https://mirrors.tuna.tsinghua.edu.cn", "http://source.default.svc.cluster.local", "name: hbase}\nspec", "name: kept}\nspec", "dataset: hbase", "dataset: kept")
	dataBackup, restored := local.Replace(blocks[0]), local.Replace(blocks[1])
	runtime := `{apiVersion: data.fluid.io/v1alpha1, kind: GooseFSRuntime, metadata: {name: kept}, spec: {replicas: 1, fuse: {cleanPolicy: OnDemand}}}`
	n.apply(`{apiVersion: v1, kind: PersistentVolume, metadata: {name: backups}, spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteMany], storageClassName: "",
  claimRef: {name: backups, namespace: archive}, hostPath: {path: /mnt/shared/backups, type: DirectoryOrCreate}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: backups}, spec: {accessModes: [ReadWriteMany], storageClassName: "", volumeName: backups, resources: {requests: {storage: 1Gi}}}}`)
	n.apply(strings.Replace(restored, "  dataRestoreLocation:", "  #", 1) + "---\n" + runtime)
	n.kubectl("wait", "--for=jsonpath={.status.phase}=Bound", "dataset/kept", "--timeout=300s")
	n.kubectl("exec", "kept-master-0", "--", "goosefs", "fs", "mkdir", "/only-here")
	n.apply(dataBackup)
	n.awaitSaid("Complete pvc://backups/nightly/", "get", "databackup", "kept", "-o", "jsonpath={.status.phase} {.status.infos.BackupLocationPath}")
	n.kubectl("delete", "goosefsruntime/kept", "dataset/kept", "--timeout=300s")

	n.apply(restored + "---\n" + runtime)
	n.kubectl("wait", "--for=jsonpath={.status.phase}=Bound", "dataset/kept", "--timeout=300s")
	if said := n.kubectl("exec", "kept-master-0", "--", "goosefs", "fs", "ls", "/", "/hbase"); !strings.Contains(said, "/only-here") || !strings.Contains(said, "/hbase/CHANGES.md") {
		t.Errorf("the new runtime has\n%s", said)
	}
	n.kubectl("delete", "goosefsruntime/kept", "dataset/kept", "databackup/kept", "pvc/backups", "pv/backups", "--timeout=300s")
}

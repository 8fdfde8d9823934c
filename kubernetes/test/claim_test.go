package test

import (
	"strings"
	"testing"
	"time"
)

// A claim gets a folder of a dataset with a quota that can grow, and the folder goes when the claim does. A pod that uses it prefers the nodes of the cache.
func claim(t *testing.T, n node) {
	n.apply(`{apiVersion: data.fluid.io/v1alpha1, kind: Dataset, metadata: {name: lab}, spec: {accessModes: [ReadWriteMany],
  mounts: [{mountPoint: "http://source.default.svc.cluster.local/apache/", name: data}]}}`)
	n.apply(`{apiVersion: data.fluid.io/v1alpha1, kind: GooseFSRuntime, metadata: {name: lab}, spec: {replicas: 1,
  properties: {goosefs.user.file.writetype.default: MUST_CACHE}}}`) // /homes is in no source
	n.apply(`{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: homes}, provisioner: csi.goosefs.io, allowVolumeExpansion: true,
  parameters: {dataset: lab, namespace: default, path: /homes}}`)
	n.apply(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: home}, spec: {storageClassName: homes, accessModes: [ReadWriteMany],
  resources: {requests: {storage: 2Mi}}}}`)
	n.kubectl("wait", "--for=jsonpath={.status.phase}=Bound", "pvc/home", "--timeout=180s")
	n.apply(`{apiVersion: v1, kind: Pod, metadata: {name: writer}, spec: {
  containers: [{name: writer, image: "localhost/busybox:1", command: [sleep, "100000"], volumeMounts: [{name: home, mountPath: /home}]}],
  volumes: [{name: home, persistentVolumeClaim: {claimName: home}}]}}`)
	n.kubectl("wait", "--for=condition=Ready", "pod/writer", "--timeout=180s")
	if said := n.kubectl("get", "pod", "writer", "-o", "jsonpath={.spec.affinity.nodeAffinity}"); !strings.Contains(said, "cache.goosefs.io/default.lab") || strings.Contains(said, "required") {
		t.Errorf("the pod prefers no node of the cache: %q", said)
	}
	n.kubectl("exec", "writer", "--", "sh", "-c", "head -c 1000000 /dev/zero >/home/a && ls -l /home/a")
	if said := n.says("exec", "writer", "--", "sh", "-c", "dd if=/dev/zero of=/home/b bs=1000000 count=3 conv=fsync"); !strings.Contains(said, "uota") {
		t.Errorf("more than the quota fits: %s", said)
	}
	n.kubectl("patch", "pvc", "home", "-p", `{"spec": {"resources": {"requests": {"storage": "8Mi"}}}}`)
	n.awaitSaid("8Mi", "get", "pvc", "home", "-o", "jsonpath={.status.capacity.storage}")
	n.kubectl("exec", "writer", "--", "sh", "-c", "dd if=/dev/zero of=/home/c bs=1000000 count=3 conv=fsync")
	folders := func() string { return n.says("exec", "lab-master-0", "--", "goosefs", "fs", "ls", "/homes") }
	if said := folders(); !strings.Contains(said, "/homes/default-home-") {
		t.Errorf("there is no folder: %s", said)
	}
	volume := n.kubectl("get", "pvc", "home", "-o", "jsonpath={.spec.volumeName}")
	n.kubectl("delete", "pod", "writer", "--grace-period=1")
	n.kubectl("delete", "pvc", "home", "--timeout=180s")
	n.await(time.Minute, "folder and volume go", func() (string, bool) {
		said := folders() + n.says("get", "pv", volume, "--ignore-not-found", "-o", "name")
		return said, !strings.Contains(said, "default-home-") && !strings.Contains(said, volume)
	})
	n.kubectl("delete", "storageclass/homes", "goosefsruntime/lab", "dataset/lab", "--timeout=180s")
}

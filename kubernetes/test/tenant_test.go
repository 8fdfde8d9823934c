package test

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// A tenant has a root with a Secret that comes late, a read-only claim, a writer that is not root, and a journal that grows. Then its
// namespace is deleted.
func tenant(t *testing.T, n node) {
	n = n.in("tenant")
	onNode := func(script string) string {
		return n.run("node/on", n.folder, "n1", "sh", "-c", "cd /mnt/tenant && "+script)
	}
	n.run("node/on", n.folder, "n1", "mkdir", "-p", "/mnt/tenant")
	onNode("mkdir -p journal disk/pub root/old && chmod 777 root && echo a >disk/pub/a && echo b >disk/key && chmod 600 disk/key && chown -R 2000:2000 disk && " +
		"echo old >root/old/f && chown -R 1000:1000 root/old")
	const look, here = "stat -c '%n %u:%g %a' disk disk/key disk/pub/a", "nodeSelector: {kubernetes.io/hostname: n1}"
	before := onNode(look)
	n.apply(`{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: tenant}, provisioner: kubernetes.io/no-provisioner, allowVolumeExpansion: true}`)
	for folder, claim := range map[string]string{"disk": "mine", "journal": "journal-d-master-0"} {
		n.apply(fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolume, metadata: {name: tenant-%[1]s}, spec: {storageClassName: tenant, capacity: {storage: 100Gi},
  accessModes: [ReadWriteOnce], local: {path: /mnt/tenant/%[1]s}, claimRef: {namespace: tenant, name: %[2]s},
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [n1]}]}]}}}}`, folder, claim))
	}
	n.apply(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: mine}, spec: {storageClassName: tenant, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`)
	n.apply(`{apiVersion: data.fluid.io/v1alpha1, kind: Dataset, metadata: {name: d}, spec: {accessModes: [ReadWriteMany], mounts: [
  {name: root, path: /, mountPoint: "local:///mnt/tenant/root", encryptOptions: [{name: aws.secretKey, valueFrom: {secretKeyRef: {name: keys, key: key}}}]},
  {name: pub, mountPoint: "pvc://mine/pub", readOnly: true}]}}`)
	runtime := func(journal string) {
		n.apply(fmt.Sprintf(`{apiVersion: data.fluid.io/v1alpha1, kind: GooseFSRuntime, metadata: {name: d}, spec: {replicas: 1, worker: {%[1]s}, fuse: {%[1]s},
  tieredstore: {levels: [{mediumtype: HDD, path: /mnt/tenant/cache, quota: 1G}]}, master: {%[1]s, volumeClaimTemplates: [{metadata: {name: journal},
  spec: {storageClassName: tenant, accessModes: [ReadWriteOnce], resources: {requests: {storage: %[2]s}}}}]}}}`, here, journal))
	}
	shows := func(want string, args ...string) {
		t.Helper()
		n.await(3*time.Minute, want, func() (string, bool) {
			said := n.says(args...)
			return said, strings.Contains(said, want)
		})
	}
	runtime("30Gi")
	shows("waits for the Secret keys", "get", "dataset", "d", "-o", "jsonpath={.status.conditions}")
	n.kubectl("create", "secret", "generic", "keys", "--from-literal=key=made-up")
	shows("Bound", "get", "pvc", "d", "-o", "jsonpath={.status.phase}")
	if said := n.kubectl("exec", "d-master-0", "--", "goosefs", "fs", "mount"); !strings.Contains(said, "aws.secretKey=******") {
		t.Errorf("the root does not have its secret: %s", said)
	}

	n.await(time.Minute, "a pod without a group hears why it could not write", func() (string, bool) { // the webhook has a second only
		said := n.says("run", "alone", "--dry-run=server", "--image=localhost/busybox:1", `--overrides={"spec": {"securityContext": {"runAsUser": 1234},
  "containers": [{"name": "c", "image": "localhost/busybox:1", "volumeMounts": [{"name": "d", "mountPath": "/data"}]}],
  "volumes": [{"name": "d", "persistentVolumeClaim": {"claimName": "d"}}]}}`)
		return said, strings.Contains(said, "Warning: pod alone is not root and has no fsGroup")
	})
	n.apply(`{apiVersion: v1, kind: Pod, metadata: {name: writer}, spec: {` + here + `, terminationGracePeriodSeconds: 0, securityContext: {runAsUser: 1234, fsGroup: 3000},
  containers: [{name: writer, image: "localhost/busybox:1", command: [sleep, "100000"], volumeMounts: [{name: data, mountPath: /data}]}],
  volumes: [{name: data, persistentVolumeClaim: {claimName: d}}]}}`)
	n.kubectl("wait", "--for=condition=Ready", "pod/writer", "--timeout=300s")
	n.kubectl("exec", "writer", "--", "sh", "-c", "cd /data && mkdir out && cat pub/a >out/f && echo new >old/f && sync out/f old/f && ! touch pub/b")
	n.kubectl("exec", "d-master-0", "--", "goosefs", "fs", "flush", "/")
	if got := onNode("cat root/out/f root/old/f && stat -c %a root/old"); got != "a\nnew\n755\n" {
		t.Errorf("the source has %q", got)
	}
	if now := onNode(look); now != before {
		t.Errorf("the read-only claim had\n%sand has\n%s", before, now)
	}

	life := []string{"get", "pod/d-master-0", "pvc/journal-d-master-0", "-o", "jsonpath={.items[*].metadata.uid}{.items[*].metadata.deletionTimestamp}"}
	before = n.kubectl(life...)
	runtime("50Gi")
	shows("50Gi 1", "get", "statefulset", "d-master", "-o", "jsonpath={.spec.volumeClaimTemplates[0].spec.resources.requests.storage} {.status.readyReplicas}")
	shows("50Gi", "get", "pvc", "journal-d-master-0", "-o", "jsonpath={.spec.resources.requests.storage}")
	if now := n.kubectl(life...); now != before {
		t.Errorf("the master and its claim were %s, and are %s", before, now)
	}

	if onNode("find cache -type f") == "" {
		t.Error("nothing is cached")
	}
	n.kubectl("delete", "namespace", "tenant", "--timeout=300s")
	if left := onNode("find cache -type f"); left != "" {
		t.Errorf("the node still has\n%s", left)
	}
	n.kubectl("delete", "pv/tenant-disk", "pv/tenant-journal", "storageclass/tenant", "--timeout=120s")
	onNode("rm -r /mnt/tenant")
}

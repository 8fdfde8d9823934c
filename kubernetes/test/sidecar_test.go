package test

import (
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The manual's Job runs on a node without the driver, and is complete only when the bucket has its output. A pod without the label is told why
// it does not start there.
func sidecar(t *testing.T, n node) {
	drivers := func(selector string) {
		n.kubectl("patch", "-n", "goosefs-system", "daemonset/goosefs-csi", "--type=merge", "-p", `{"spec": {"template": {"spec": {"nodeSelector": `+selector+`}}}}`)
	}
	drivers(`{"kubernetes.io/hostname": "n1"}`)
	n.await(time.Minute, "n2 has no driver", func() (string, bool) {
		said := n.says("get", "pods", "-n", "goosefs-system", "-l", "app=goosefs-csi", "-o", "jsonpath={.items[*].spec.nodeName}")
		return said, !strings.Contains(said, "n2")
	})
	job := strings.NewReplacer("image: busybox", "image: localhost/busybox:1", "lake", "pond", "restartPolicy: Never", "restartPolicy: Never\n      nodeName: n2").
		Replace(ofManual(t, "start", "A Job with a sidecar")[0])
	n.apply(strings.NewReplacer("name: count}", "name: plain}", `"true"`, `"false"`).Replace(job))
	n.apply(job)
	n.kubectl("wait", "--for=condition=Complete", "job/count", "--timeout=300s")
	stored := filepath.Join(n.folder, "shared/pond/buckets/my-bucket")
	if got := n.run("sh", "-c", `cd "$0" && seq 300000 | cmp - counted/numbers && find . -name .sgwtmp -prune -o -type f -print`, stored); got != "./counted/numbers\n" {
		t.Errorf("the bucket has\n%s", got)
	}
	if left := n.onEach("ls /run/goosefs-sidecars/default 2>/dev/null; grep goosefs-sidecars /proc/mounts; true"); left != "" {
		t.Errorf("the nodes keep\n%s", left)
	}
	for _, kind := range []string{"Pod", "PersistentVolumeClaim"} {
		n.awaitSaid("node n2 has no driver", "get", "events", "--field-selector", "reason=NoMount,involvedObject.kind="+kind)
	}
	drivers("null")
	n.kubectl("delete", "job/count", "job/plain", "pvc/pond", "pv/pond", "secret/pond", "--timeout=300s")
}

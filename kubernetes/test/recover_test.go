package test

import (
	"regexp"
	"strings"
	"testing"
	"time"
)

// Two of three masters lose their journals with their pods. The operator recovers the cluster from the third: a file that only the cache
// has is still there, and all three have a vote again.
func heal(t *testing.T, n node) {
	n = n.in("heal")
	n.apply(`{apiVersion: data.fluid.io/v1alpha1, kind: Dataset, metadata: {name: d},
  spec: {mounts: [{mountPoint: "http://source.default.svc.cluster.local/apache/hbase/", name: hbase}]}}`)
	n.apply(`{apiVersion: data.fluid.io/v1alpha1, kind: GooseFSRuntime, metadata: {name: d},
  spec: {replicas: 1, master: {replicas: 3}, tieredstore: {levels: [{mediumtype: HDD, path: /mnt/heal, quota: 1G}]}}}`)
	serves := func() (string, bool) {
		said := n.says("exec", "d-master-1", "--", "goosefs", "fsadmin", "journal", "quorum", "info", "-domain", "MASTER") +
			n.says("get", "dataset", "d", "-o", `jsonpath={.status.phase} quorum={.status.conditions[?(@.type=="Quorum")].status}`)
		return said, len(regexp.MustCompile(`(?m)^AVAILABLE\s+d-master-\d:26002$`).FindAllString(said, -1)) == 3 && strings.HasSuffix(said, "Bound quorum=True")
	}
	n.await(4*time.Minute, "three masters serve", serves)
	n.kubectl("exec", "d-master-1", "--", "sh", "-c", `head -c 300000 /dev/urandom >/tmp/f &&
  goosefs fs -Dgoosefs.user.file.writetype.default=MUST_CACHE copyFromLocal /tmp/f /only/f`)
	n.await(time.Minute, "the survivor leads, so it has all changes", func() (string, bool) {
		said := n.says("exec", "d-master-1", "--", "goosefs", "fsadmin", "journal", "quorum", "elect", "-address", "d-master-1:26002")
		return said, strings.HasPrefix(said, "Transferred")
	})

	n.deletePods("d-master-0", "d-master-2")
	n.await(3*time.Minute, "an event about the recovery", func() (string, bool) {
		said := n.says("get", "events", "--field-selector", "reason=JournalsLost")
		return said, strings.Contains(said, "recovered from one master")
	})
	n.await(3*time.Minute, "three masters serve again", serves)
	n.await(time.Minute, "the file that only the cache has", func() (string, bool) {
		said := n.says("exec", "d-master-1", "--", "sh", "-c", "goosefs fs cat /only/f | cmp - /tmp/f && echo same")
		return said, said == "same\n"
	})
	n.kubectl("delete", "goosefsruntime/d", "dataset/d", "--timeout=180s")
}

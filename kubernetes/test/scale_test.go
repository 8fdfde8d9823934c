package test

import (
	"regexp"
	"strings"
	"testing"
	"time"
)

// Masters and workers come and go while the cluster works; changed quotas and mounts restart nothing; nodes say what they cache.
func scale(t *testing.T, n node, sums string) {
	n.apply(`{apiVersion: data.fluid.io/v1alpha1, kind: Dataset, metadata: {name: work},
  spec: {mounts: [{mountPoint: "http://source.default.svc.cluster.local/apache/hbase/", name: hbase}]}}`)
	n.apply(`{apiVersion: data.fluid.io/v1alpha1, kind: GooseFSRuntime, metadata: {name: work},
  spec: {replicas: 2, master: {replicas: 1}, tieredstore: {levels: [{mediumtype: HDD, path: /mnt/disk1, quota: 1G}]}}}`)
	n.kubectl("wait", "--for=jsonpath={.status.phase}=Bound", "dataset/work", "--timeout=180s")
	n.awaitWorkers(2)
	goosefs := func(words ...string) string {
		return n.says(append([]string{"exec", "work-master-0", "--", "goosefs"}, words...)...)
	}
	// Ten files that are nowhere but in the cache.
	n.kubectl("exec", "work-master-0", "--", "sh", "-c", `for i in 0 1 2 3 4 5 6 7 8 9; do
  head -c 300000 /dev/urandom >/tmp/$i; goosefs fs -Dgoosefs.user.file.writetype.default=MUST_CACHE copyFromLocal /tmp/$i /only/$i || exit 1; done`)
	same := func(when string) {
		t.Helper()
		n.kubectl("exec", "work-master-0", "--", "sh", "-c", `for i in 0 1 2 3 4 5 6 7 8 9; do goosefs fs cat /only/$i | cmp - /tmp/$i || exit 1; done`)
		t.Log("all files are there " + when)
	}
	same("at first")
	n.await(time.Minute, "a node says what it caches", func() (string, bool) {
		said := n.says("get", "nodes", "-l", "cache.goosefs.io/default.work", "-o", "name")
		return said, strings.Contains(said, "node/n")
	})

	uids := func() string {
		return n.says("get", "pods", "-l", "release=work,role=goosefs-worker", "-o", "jsonpath={.items[*].metadata.uid}")
	}
	before := uids()
	n.kubectl("patch", "goosefsruntime", "work", "--type=merge", "-p", `{"spec": {"tieredstore": {"levels": [{"mediumtype": "HDD", "path": "/mnt/disk1", "quota": "2G"}]}}}`)
	n.kubectl("patch", "dataset", "work", "--type=merge", "-p", `{"spec": {"mounts": [{"mountPoint": "http://source.default.svc.cluster.local/apache/hbase/", "name": "hbase",
  "options": {"goosefs.underfs.web.connections.max": "3"}}, {"mountPoint": "http://source/apache/", "name": "more"}]}}`)
	n.await(time.Minute, "the other mount and the option", func() (string, bool) {
		said := goosefs("fs", "mount")
		return said, strings.Contains(said, " /more ") && strings.Contains(said, "connections.max=3")
	})
	n.await(3*time.Minute, "the other quota", func() (string, bool) { // kubelets take their time with ConfigMaps
		said := n.says("get", "dataset", "work", "--no-headers")
		return said, strings.Contains(said, " 4.00GiB ")
	})
	if after := uids(); after != before {
		t.Errorf("workers were restarted: %s, %s", before, after)
	}

	n.kubectl("scale", "goosefsruntime", "work", "--replicas=1")
	n.awaitWorkers(1)
	n.await(time.Minute, "only the remaining worker has a cache", func() (string, bool) {
		said := n.onEach("ls /mnt/disk1/default/work 2>/dev/null; true")
		return said, said == "work-worker-0\n"
	})
	same("on one worker")

	voters := func(want int) {
		n.await(2*time.Minute, "masters with a vote", func() (string, bool) {
			said := goosefs("fsadmin", "journal", "quorum", "info", "-domain", "MASTER") + n.says("get", "pods", "-l", "release=work,role=goosefs-master", "--no-headers")
			return said, len(regexp.MustCompile(`(?m)^AVAILABLE\s+work-master-\d:26002$`).FindAllString(said, -1)) == want &&
				len(regexp.MustCompile(`(?m)^work-master-\d +1/1 +Running`).FindAllString(said, -1)) == want
		})
	}
	masters := func(count string) {
		n.kubectl("patch", "goosefsruntime", "work", "--type=merge", "-p", `{"spec": {"master": {"replicas": `+count+`}}}`)
	}
	masters("3")
	voters(3)
	same("with three masters")
	goosefs("fsadmin", "journal", "quorum", "elect", "-address", "work-master-2:26002")
	same("while another one leads")
	masters("2")
	n.await(time.Minute, "an event about an even number", func() (string, bool) {
		said := n.says("get", "events", "--field-selector", "involvedObject.name=work,reason=Refused")
		return said, strings.Contains(said, "odd number")
	})
	masters("1")
	voters(1)
	same("with one master")
	n.read("work", strings.ReplaceAll(sums, "./", "./stable/"))
	n.kubectl("delete", "pod", "work-reader", "--grace-period=1")
	n.kubectl("delete", "goosefsruntime/work", "dataset/work", "--timeout=180s")
	if said := n.says("get", "nodes", "--show-labels"); strings.Contains(said, "goosefs.io/default.work") {
		t.Errorf("a label stays: %s", said)
	}
}

func (n node) awaitWorkers(want int) {
	n.t.Helper()
	n.await(3*time.Minute, "the workers", func() (string, bool) {
		said := n.says("get", "pods", "-l", "release=work,role=goosefs-worker", "--no-headers")
		return said, strings.Count(said, "\n") == want && strings.Count(said, " 1/1 ") == want
	})
}

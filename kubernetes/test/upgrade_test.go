package test

import (
	"flag"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"
)

var earlier = flag.String("earlier", "", "the tree of a release, in which its image has been built")

// The operator of a release runs the seed, and a runtime with a single master and a tier in memory. It is upgraded while pods read both. They
// meet no error, keep their mounts, and the source sends no file again. Runtimes without TLS get certificates meanwhile. In the end all are closed.
func TestUpgrade(t *testing.T) {
	if *earlier == "" {
		t.Skip("the script kubernetes/test/upgrade runs this")
	}
	n := node{t: t, folder: *running}
	n.installFrom(*earlier+"/kubernetes", *earlier+"/dist/goosefs-image-earlier.tar", "earlier")
	n = installed(t)
	sums := n.serveSource()
	n.kubectl("create", "-f", "testdata/dataset.yaml", "-f", "testdata/runtime.yaml")
	single := n.in("single")
	single.kubectl("create", "-f", "testdata/dataset.yaml")
	single.apply(`{apiVersion: data.fluid.io/v1alpha1, kind: GooseFSRuntime, metadata: {name: hbase}, spec: {replicas: 1, fuse: {cleanPolicy: OnDemand}}}`)
	const certified = "--field-selector=metadata.namespace!=plain-1,metadata.namespace!=plain-3"
	plain := []node{n.plainRuntime(1), n.plainRuntime(3)}
	both := []node{n, single}
	var readers []reading
	for _, n := range both {
		n.awaitSaid("Ready Ready Ready", "get", "goosefsruntime", "hbase", "-o", "jsonpath={.status.masterPhase} {.status.workerPhase} {.status.fusePhase}")
		n.read("hbase", sums)
		n.kubectl("exec", "hbase-master-0", "--", "goosefs", "fs", "distributedLoad", "/hbase")
		readers = append(readers, n.startReading(sums))
	}
	for _, n := range plain {
		n.read("hbase", sums)
		readers = append(readers, n.startReading(sums))
	}
	fetches := func() int {
		return len(regexp.MustCompile(`(?m)GET /\S*[^/\s]$`).FindAllString(n.kubectl("logs", "source"), -1))
	}
	places := func() string {
		return n.kubectl("get", "pods", "-A", certified, "-l", "release=hbase,role=goosefs-worker", "-o", "jsonpath={.items[*].spec.nodeName} ") +
			n.kubectl("get", "pods", "-A", certified, "-l", "release=hbase,role=goosefs-fuse", "-o", "jsonpath={.items[*].metadata.uid}")
	}
	upgraded := func(role string) {
		n.await(time.Minute, "the new image of the "+role, func() (string, bool) {
			said := n.says("get", "pods", "-A", certified, "-l", "release=hbase,role=goosefs-"+role, "-o", "jsonpath={range .items[*]}{.spec.containers[0].image} {.status.containerStatuses[0].ready},{end}")
			return said, said == strings.Repeat("localhost/goosefs:first true,", 4)
		})
	}
	fetched, before := fetches(), places()
	if fetched == 0 {
		t.Fatal("the source's log has no fetch")
	}

	n.install("first")
	upgraded("master")
	restarted := func(n node, pods ...string) {
		for _, pod := range pods {
			n.awaitSaid("1 true", "get", "pod", pod, "-o", "jsonpath={.status.containerStatuses[0].restartCount} {.status.containerStatuses[0].ready}")
		}
	}
	restarted(single, "hbase-master-0")
	for i, n := range both {
		n.awaitSaid("nothing has been read", "get", "events", "--field-selector", "reason=UpgradeWaits")
		readers[i].end()
	}
	restarted(n, "hbase-worker-0", "hbase-worker-1", "hbase-worker-2")
	restarted(single, "hbase-worker-0")
	upgraded("worker")
	for _, n := range both {
		n.startReading(sums).end()
	}
	if now := fetches(); now != fetched {
		t.Errorf("the source had %d requests for files before the upgrade, and has %d", fetched, now)
	}
	if now := places(); now != before {
		t.Errorf("the workers' nodes and the mounts were %s, and are %s", before, now)
	}
	const spared = `jsonpath={.items[*].metadata.annotations.cluster-autoscaler\.kubernetes\.io/enable-ds-eviction}`
	if said := n.kubectl("get", "pods", "-A", certified, "-l", "release=hbase,role=goosefs-fuse", "-o", spared); said != "false false false" { // one is on demand
		t.Errorf("the autoscaler may evict the running mounts: %q", said)
	}

	strangers := n.strangers()
	strangers.wantRefused("default", "release=hbase", "fs ls /")
	strangers.wantRefused("single", "release=hbase", "fs ls /")
	for i, n := range plain {
		n.awaitCertificates(readers[len(both)+i], sums)
		strangers.wantRefused(n.namespace, "release=hbase", "fs ls /")
	}
}

// plainRuntime starts one without TLS, with a namespace and a source of its own.
func (n node) plainRuntime(masters int) node {
	n = n.in(fmt.Sprint("plain-", masters))
	n.apply(`{apiVersion: v1, kind: Pod, metadata: {name: source, labels: {app: source}}, spec: {containers: [{name: source, image: "localhost/source:1"}]}}`)
	n.apply(`{apiVersion: v1, kind: Service, metadata: {name: source}, spec: {selector: {app: source}, ports: [{port: 80}]}}`)
	n.apply(fmt.Sprintf(`{apiVersion: data.fluid.io/v1alpha1, kind: Dataset, metadata: {name: hbase}, spec: {
  mounts: [{name: hbase, mountPoint: "http://source.%s.svc.cluster.local/apache/hbase/stable/"}]}}`, n.namespace))
	n.apply(fmt.Sprintf(`{apiVersion: data.fluid.io/v1alpha1, kind: GooseFSRuntime, metadata: {name: hbase}, spec: {replicas: 1, master: {replicas: %d},
  properties: {goosefs.security.tls.mode: "OFF"}}}`, masters))
	return n
}

// awaitCertificates wants a job to read on while the pods around it are replaced. When it has ended, the rest follow.
func (n node) awaitCertificates(job reading, sums string) {
	n.awaitSaid("callers need no certificate", "get", "events", "--field-selector", "reason=Open")
	settled := func(set string) {
		n.await(time.Minute, set+" has its last pods", func() (string, bool) {
			said := n.says("get", "statefulset", set, "-o", "jsonpath={.spec.replicas} {.status.updatedReplicas} {.status.availableReplicas}")
			return said, said == "1 1 1" || said == "3 3 3"
		})
	}
	if settled("hbase-worker"); n.namespace == "plain-3" {
		settled("hbase-master")
	}
	job.end()
	n.kubectl("delete", "pod", "hbase-reader", "--grace-period=1")
	n.await(time.Minute, "no master or worker is open", func() (string, bool) {
		said := n.says("get", "pods", "-l", "role in (goosefs-master,goosefs-worker)", "-o", "jsonpath={..image} {..env}")
		return said, !strings.Contains(said, "OPTIONAL") && !strings.Contains(said, "earlier")
	})
	settled("hbase-master")
	settled("hbase-worker")
	n.read("hbase", sums)
}

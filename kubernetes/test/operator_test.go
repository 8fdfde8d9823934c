package test

import (
	"flag"
	"log"
	"os"
	"regexp"
	"testing"
)

var (
	image   = flag.String("image", "", "the archive that make image has written; empty: no Kubernetes is started")
	running = flag.String("node", "", "the folder of a Kubernetes that node/up has started; empty: the tests start one")
)

// TestMain starts one Kubernetes for all tests: a second one would cost more than the tests themselves.
func TestMain(m *testing.M) {
	flag.Parse()
	if *image == "" || *running != "" {
		os.Exit(m.Run())
	}
	folder, end, err := start()
	if err != nil {
		log.Fatal(err)
	}
	*running = folder
	status := m.Run()
	if err := end(); err != nil {
		log.Fatal(err)
	}
	os.Exit(status)
}

// installed returns the Kubernetes, with the operator.
func installed(t *testing.T) node {
	t.Helper()
	if *image == "" {
		t.Skip("make test STEPS=test-kubernetes runs this")
	}
	n := node{t: t, folder: *running}
	t.Cleanup(func() {
		if t.Failed() {
			n.explain()
		}
	})
	if n.kubectl("get", "csidriver", "csi.goosefs.io", "--ignore-not-found") == "" {
		n.install("first")
	}
	return n
}

func TestOperator(t *testing.T) {
	n := installed(t)
	sums := n.serveSource()
	n.serveBucket("pond", "my-bucket", 9002)
	n.apply(volumeOfManual(t, "pond", 9002)) // for Sidecar; it starts meanwhile
	// These run side by side. Each keeps to its own names, and leaves nodes and operator alone.
	t.Run("Together", func(t *testing.T) {
		for _, part := range []struct {
			name string
			run  func(*testing.T, node)
		}{
			{"Scale", func(t *testing.T, n node) { scale(t, n, sums) }},
			{"Seed", func(t *testing.T, n node) { seed(t, n, sums) }},
			{"Fluid", func(t *testing.T, n node) { adopt(t, n, sums) }},
			{"Heal", heal},
			{"Claim", claim},
			{"Bucket", bucket},
			{"Backup", backup},
			{"DeleteRuntime", func(_ *testing.T, n node) { deleteRuntime(n) }},
			{"DeleteNamespace", func(_ *testing.T, n node) { deleteNamespace(n) }},
			{"DeleteInForeground", func(_ *testing.T, n node) { deleteInForeground(n) }},
			{"DiscardPending", func(_ *testing.T, n node) { discardPending(n) }},
			{"Tenant", tenant},
			{"Links", links},
			{"Snapshot", snapshot},
			{"SharedDataset", sharedDataset},
			{"Orphans", func(_ *testing.T, n node) { deleteOrphans(n) }},
		} {
			t.Run(part.name, func(t *testing.T) {
				t.Parallel()
				part.run(t, n.of(t))
			})
		}
	})
	if t.Failed() { // the next ones would take the operator's log away
		return
	}
	t.Run("Sidecar", func(t *testing.T) { sidecar(t, n.of(t)) })
	t.Run("StandDown", func(t *testing.T) { standDown(t, n.of(t)) })
	t.Run("Chart", func(t *testing.T) { chart(t, n.of(t)) })
}

// install gives the nodes the image under a tag, and installs or upgrades the operator as kubectl apply -k does.
func (n node) install(tag string) {
	n.t.Helper()
	n.installFrom("..", *image, tag)
}

// installFrom is install with the manifests and the image of any release.
func (n node) installFrom(manifests, archive, tag string) {
	n.t.Helper()
	n.namespace = ""
	n.run("node/load", n.folder, archive, "localhost/goosefs:"+tag)
	n.apply(regexp.MustCompile(`image: goosefs:\S+`).ReplaceAllString(n.kubectl("kustomize", manifests), "image: localhost/goosefs:"+tag))
	for _, what := range []string{"deployment/goosefs-operator", "daemonset/goosefs-csi"} {
		n.kubectl("rollout", "status", "-n", "goosefs-system", what, "--timeout=300s")
	}
}

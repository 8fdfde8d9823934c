package upgrade

import (
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"goosefs/test/program"
	"goosefs/test/wait"
	"goosefs/test/workload"
)

var released = flag.String("released", "", "the commit of the release to upgrade from")

// builds is the folder of the released program.
var builds string

func TestMain(m *testing.M) {
	workload.Main()
	flag.Parse()
	if *released == "" {
		os.Exit(m.Run())
	}
	var err error
	if builds, err = os.MkdirTemp("", "goosefs-released-"); err != nil {
		log.Fatal(err)
	}
	status := program.Main(m)
	os.RemoveAll(builds)
	os.Exit(status)
}

// programs returns the paths of the released program, which it builds from git unless an earlier test has, and of the present one.
func programs(t *testing.T) (old, now string) {
	t.Helper()
	if *released == "" {
		t.Skip("it takes minutes: make test STEPS=upgrade")
	}
	old, now = filepath.Join(builds, "goosefs"), program.Path(t, "a cluster")
	if _, err := os.Stat(old); err == nil {
		return old, now
	}
	source := t.TempDir()
	for _, line := range []string{
		"git -C ../.. archive " + *released + " | tar -x -C " + source,
		"cd " + source + " && go build -trimpath -ldflags '-s -w' -o " + old + " .",
	} {
		if out, err := exec.Command("bash", "-o", "pipefail", "-c", line).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
	return old, now
}

// writeDataset fills a folder with files, and returns them by name.
func writeDataset(t *testing.T, folder string) map[string][]byte {
	dataset := map[string][]byte{}
	random := rand.NewChaCha8([32]byte{})
	for i := range 12 {
		name, text := fmt.Sprintf("f%d", i), make([]byte, 1+i*300_000)
		random.Read(text)
		dataset[name] = text
		must(t, os.WriteFile(filepath.Join(folder, name), text, 0o644))
	}
	return dataset
}

// TestUpgrade upgrades a cluster host by host, and then its mount. No call of any program may fail. Until the last master is upgraded, a host can
// go back to the release, and its master can lead then. Afterwards only workers can go back.
func TestUpgrade(t *testing.T) {
	old, now := programs(t)
	web := t.TempDir()
	dataset := writeDataset(t, web)
	server := httptest.NewServer(http.FileServer(http.Dir(web)))
	defer server.Close()

	c := newCluster(t)
	c.launchAll(old)
	if _, err := c.run(old, "fs", "mount", "--readonly", "/web", server.URL+"/"); err != nil {
		t.Fatal(err)
	}
	if _, err := c.run(old, "snapshot", "create", "/web", "kept"); err != nil {
		t.Fatal(err)
	}
	c.start(old, "fuse", "h1")
	l := newLoad(c, dataset)
	l.begin(old, now)
	defer l.end()
	l.goOn()

	for _, version := range []string{now, old} {
		c.replace(version, "h1")
		c.elect(version, "h1")
		l.goOn()
	}
	for _, h := range c.hosts {
		if _, err := c.run(now, "fs", "distributedLoad", "/web"); err != nil {
			t.Errorf("a job, while masters are old: %v", err)
		}
		c.replace(now, h)
		l.goOn()
	}
	l.replaceMount(now)
	l.goOn()

	if _, err := c.run(now, "fs", "distributedLoad", "/web"); err != nil {
		t.Error(err)
	}
	c.stop("master", "h2")
	refused := c.launch(old, "master", "h2")
	if !refused.ExitsWithin(patience) || !strings.Contains(refused.Out.String(), "has format 17") {
		t.Fatalf("the released master on a raised journal:\n%s", refused.Out.Tail(30))
	}
	c.start(now, "master", "h2")
	c.stop("worker", "h2")
	c.start(old, "worker", "h2")
	c.healthy()
	c.elect(now, "h2")
	l.goOn()
	c.checkSnapshot(now, dataset)
}

// checkSnapshot reads the snapshot of the web directory through the mount, and verifies it.
func (c *cluster) checkSnapshot(binary string, dataset map[string][]byte) {
	c.t.Helper()
	for name, want := range dataset {
		got, err := os.ReadFile(filepath.Join(c.mount, ".snapshots/kept", name))
		must(c.t, same(name, got, want, err))
	}
	if said, err := c.run(binary, "snapshot", "verify", "kept"); err != nil || !strings.Contains(said, fmt.Sprintf("all %d files", len(dataset))) {
		c.t.Errorf("the snapshot after the upgrade: %s, %v", said, err)
	}
}

// replaceMount mounts with another program. The old one goes on serving a file that is open meanwhile.
func (l *load) replaceMount(program string) {
	t := l.cluster.t
	t.Helper()
	name, want := l.file()
	l.mounted.Lock()
	defer l.mounted.Unlock()
	f, err := os.Open(filepath.Join(l.cluster.mount, "web", name))
	must(t, err)
	before := l.cluster.running["fuse h1"]
	must(t, before.Signal(os.Interrupt))
	wait.Until(l.cluster.t, "the mount point is free", func() bool {
		_, err := os.Stat(filepath.Join(l.cluster.mount, "web"))
		return os.IsNotExist(err)
	})
	l.cluster.start(program, "fuse", "h1")
	got := make([]byte, len(want))
	_, err = f.ReadAt(got, 0)
	if err := same(name, got, want, err); err != nil {
		t.Errorf("a file that is open while the mount is replaced: %v", err)
	}
	must(t, f.Close())
	if !before.ExitsWithin(patience) || before.Cmd.ProcessState.ExitCode() != 0 {
		t.Errorf("the old mount ended with %v:\n%s", before.Cmd.ProcessState, before.Out.Tail(30))
	}
}

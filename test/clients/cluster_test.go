package clients

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"goosefs/internal/host"
	"goosefs/test/program"
)

// blockSize of files that the cluster finds: small, so that few bytes are several blocks.
const blockSize = 4 << 20

// cluster is masters and workers, each a process, all over one folder. Every one of them has an address of its own on the
// loopback network: clients take it for a host.
type cluster struct {
	t       testing.TB
	home    string // holds all the rest
	ufs     string
	ports   clusterPorts
	more    []string // properties of all processes
	masters []*program.Process
	workers []*program.Process
	stalled atomic.Bool // the bucket of TestHadoopFileSystem begins no upload
}

// clusterPorts are the same on all addresses.
type clusterPorts struct{ master, journal, worker int }

func masterHost(i int) string { return fmt.Sprintf("127.0.0.%d", 1+i) }
func workerHost(i int) string { return fmt.Sprintf("127.0.0.%d", 1+i) }

// start starts so many masters and workers, and returns when all serve.
func start(t testing.TB, masters, workers int, properties ...string) *cluster {
	t.Helper()
	c := &cluster{t: t, home: t.TempDir(), more: properties}
	c.ufs = filepath.Join(c.home, "ufs")
	must(t, os.Mkdir(c.ufs, 0o755))
	return c.boot(masters, workers)
}

// boot is start for a cluster whose / has no source, unless ufs is set.
func (c *cluster) boot(masters, workers int) *cluster {
	t := c.t
	t.Helper()
	executable(t)
	c.ports = clusterPorts{host.ReservePort(t), host.ReservePort(t), host.ReservePort(t)}
	c.masters, c.workers = make([]*program.Process, masters), make([]*program.Process, workers)
	for i := range c.masters {
		c.startMaster(i)
	}
	for i := range c.workers {
		c.startWorker(i)
	}
	end := time.Now().Add(time.Minute)
	for {
		report := c.goosefs("fsadmin", "report", "summary")
		if strings.Contains(report, fmt.Sprintf("Live Workers: %d", workers)) {
			return c
		}
		if time.Now().After(end) {
			t.Fatalf("%d workers are not there:\n%s", workers, report)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// addresses are of all masters, with commas between.
func (c *cluster) addresses(port int) string {
	var all []string
	for i := range c.masters {
		all = append(all, net.JoinHostPort(masterHost(i), fmt.Sprint(port)))
	}
	return strings.Join(all, ",")
}

// properties that all processes have.
func (c *cluster) properties(own ...string) []string {
	return append([]string{
		"goosefs.master.rpc.addresses=" + c.addresses(c.ports.master),
		"goosefs.master.embedded.journal.addresses=" + c.addresses(c.ports.journal),
		fmt.Sprintf("goosefs.master.rpc.port=%d", c.ports.master),
		fmt.Sprintf("goosefs.master.embedded.journal.port=%d", c.ports.journal),
		fmt.Sprintf("goosefs.worker.rpc.port=%d", c.ports.worker),
		"goosefs.worker.unverified.reads.enabled=true", // for short circuits
		fmt.Sprintf("goosefs.user.block.size.bytes.default=%d", blockSize),
		"goosefs.master.mount.table.root.ufs=" + c.ufs,
	}, slices.Concat(c.more, own)...)
}

func (c *cluster) startMaster(i int) {
	c.t.Helper()
	dir := filepath.Join(c.home, fmt.Sprintf("master-%d", i))
	c.masters[i] = c.run("master", i, "goosefs.work.dir="+dir, "goosefs.master.hostname="+masterHost(i))
}

func (c *cluster) startWorker(i int, own ...string) {
	c.t.Helper()
	dir := filepath.Join(c.home, fmt.Sprintf("worker-%d", i))
	tier := filepath.Join(dir, "tier")
	must(c.t, os.MkdirAll(tier, 0o755))
	level := "goosefs.worker.tieredstore.level0."
	c.workers[i] = c.run("worker", i, append(own, "goosefs.work.dir="+dir, "goosefs.worker.hostname="+workerHost(i),
		level+"alias=HDD", level+"dirs.path="+tier, level+"dirs.quota=2GB")...)
}

// run runs one process, which ends with the test.
func (c *cluster) run(verb string, i int, own ...string) *program.Process {
	c.t.Helper()
	args := []string{verb}
	for _, p := range c.properties(own...) {
		args = append(args, "-D"+p)
	}
	cmd := exec.Command(executable(c.t), args...)
	cmd.Env = environment()
	return program.Start(c.t, fmt.Sprintf("%s-%d", verb, i), cmd)
}

// goosefs runs a command of a user and returns what it prints.
func (c *cluster) goosefs(args ...string) string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	for _, p := range c.properties() {
		args = append(args, "-D"+p)
	}
	cmd := exec.CommandContext(ctx, executable(c.t), args...)
	cmd.Env = environment()
	out, _ := cmd.CombinedOutput()
	return string(out)
}

// variables tell a client where the cluster is.
func (c *cluster) variables() []string {
	return []string{
		"GOOSEFS_MASTER_ADDR=" + c.addresses(c.ports.master),
		fmt.Sprintf("GOOSEFS_WORKER_ADDR=%s:%d", workerHost(0), c.ports.worker),
		"GOOSEFS_AUTH_TYPE=" + authType,
		"GOOSEFS_TEST_UFS=" + c.ufs,
		fmt.Sprintf("GOOSEFS_TEST_BLOCK=%d", blockSize),
		"GOOSEFS_TEST_CACHE=" + c.home,
	}
}

// environment is the test's without what would configure a goosefs, and with more.
func environment(more ...string) []string {
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "GOOSEFS_") })
	return append(env, more...)
}

package clients

import (
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/test/program"
	"goosefs/test/wait"
)

// Clients of both languages write and read while leaders are killed, and started again: what they were told is there is there
// afterwards (python/test_kills.py and rust's kills.rs say what else they want).
func TestLeadersKilledAmidWrites(t *testing.T) {
	executable(t)
	c := start(t, 3, 2)
	clients := c.busyClients(t)
	for range 3 {
		c.awaitWrites(clients)
		leader := c.leader()
		c.kill(c.masters[leader], clients)
		c.awaitReport("journal quorum info -domain MASTER", "AVAILABLE", 2) // another one leads
		c.startMaster(leader)
		c.awaitReport("journal quorum info -domain MASTER", "AVAILABLE", 3)
	}
	c.finish(t, clients)
}

// Clients write and read while workers are killed, and started again. There are always others, and what was written to the one
// that was killed is there when it is back.
func TestWorkersKilledAmidWrites(t *testing.T) {
	executable(t)
	c := start(t, 1, 3)
	clients := c.busyClients(t)
	for i := range 2 {
		c.awaitWrites(clients)
		c.kill(c.workers[i], clients)
		time.Sleep(2 * time.Second) // so long they do without
		c.startWorker(i)
		c.awaitReport("report summary", "Live Workers: 3", 1)
	}
	c.finish(t, clients)
}

// busyClient is a client's program that goes on until its standard input ends.
type busyClient struct {
	*program.Process
	stdin io.WriteCloser
}

// busyClients starts programs of all languages, and returns when all are at it.
func (c *cluster) busyClients(t *testing.T) (all []*busyClient) {
	t.Helper()
	python := exec.CommandContext(t.Context(), filepath.Join(installed(t, "python"), "bin", "python"), "-B", "-m", "unittest", "test_kills")
	python.Dir, python.Env = "python", environment(c.variables()...)
	rust := c.rust(t, "kills", "--ignored", "--nocapture")
	for name, cmd := range map[string]*exec.Cmd{"python": python, "rust": rust} {
		stdin, err := cmd.StdinPipe()
		must(t, err)
		all = append(all, &busyClient{program.Start(t, name, cmd), stdin})
	}
	for _, b := range all {
		b.Await(t, "begun")
	}
	return all
}

// awaitWrites returns when each client has stored another dozen files in its folder.
func (c *cluster) awaitWrites(clients []*busyClient) {
	c.t.Helper()
	count := func() map[string]int {
		files := map[string]int{}
		paths, _ := filepath.Glob(c.ufs + "/*/*[0-9]")
		for _, path := range paths {
			if name := filepath.Base(path); !strings.HasPrefix(name, "placed-") && !strings.HasPrefix(name, ".") {
				files[filepath.Dir(path)]++
			}
		}
		return files
	}
	before := count()
	wait.Until(c.t, "all clients write", func() bool {
		busy := 0
		for dir, files := range count() {
			if files >= before[dir]+12 {
				busy++
			}
		}
		return busy == len(clients)
	})
}

// kill kills a process. The clients' programs accept no error until they have read that one will be killed.
func (c *cluster) kill(p *program.Process, clients []*busyClient) {
	c.t.Helper()
	for _, b := range clients {
		_, err := fmt.Fprintln(b.stdin, "killed")
		must(c.t, err)
		b.Await(c.t, "warned")
	}
	must(c.t, p.Signal(syscall.SIGKILL))
	p.Wait(c.t)
}

// awaitReport waits until a command of fsadmin prints some words so often.
func (c *cluster) awaitReport(command, words string, times int) {
	c.t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		report := c.goosefs(append([]string{"fsadmin"}, strings.Fields(command)...)...)
		if strings.Count(report, words)-strings.Count(report, "UN"+words) == times {
			return
		}
		if time.Now().After(end) {
			c.t.Fatalf("fsadmin %s does not print %q %d times:\n%s", command, words, times, report)
		}
	}
}

// finish has programs end, and wants that they find everything.
func (c *cluster) finish(t *testing.T, clients []*busyClient) {
	t.Helper()
	for _, b := range clients {
		must(t, b.stdin.Close())
	}
	for _, b := range clients {
		if code := b.Wait(t); code != 0 || !strings.Contains(b.Out.String(), "files written") {
			t.Errorf("%s ends with code %d:\n%s", b.Name, code, b.Out)
		} else {
			t.Logf("%s:\n%s", b.Name, b.Out)
		}
	}
}

package clients

import (
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/test/program"
)

// TestLeaderKilled kills the leader of three masters while a client reads and makes directories: it finds the next one by itself,
// and nothing that it was told is lost.
func TestLeaderKilled(t *testing.T) {
	executable(t)
	interpreter := filepath.Join(installed(t, "python"), "bin", "python")
	c := start(t, 3, 2)
	cmd := exec.CommandContext(t.Context(), interpreter, "-B", "-m", "unittest", "test_failover")
	cmd.Dir, cmd.Env = "python", environment(c.variables()...)
	p := program.Start(t, "the client", cmd)
	p.Await(t, "begun")
	time.Sleep(time.Second) // it is amid its turns; they take longer
	leader := c.leader()
	t.Logf("master %d leads, and is killed", leader)
	must(t, c.masters[leader].Signal(syscall.SIGKILL))
	if code := p.Wait(t); code != 0 || !strings.Contains(p.Out.String(), "turns, the slowest took") {
		t.Errorf("the client ends with code %d:\n%s", code, p.Out)
	}
	t.Log(p.Out.Tail(8))
}

// leader is the number of the master that leads.
func (c *cluster) leader() int {
	c.t.Helper()
	printed := c.goosefs("fs", "masterInfo")
	for i := range c.masters {
		if strings.HasPrefix(printed, "current leader master: "+masterHost(i)+":") {
			return i
		}
	}
	c.t.Fatalf("nobody leads:\n%s", printed)
	return -1
}

package program

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/test/wait"
)

// Process is a program that runs in the background of a test. Unless its command has attributes of its own, it leads a process group,
// and the kernel signals it if the test binary dies.
type Process struct {
	Name string
	Cmd  *exec.Cmd
	Out  *Output // stdout and stderr, unless the command had its own

	done chan struct{}
}

// Launch starts a process that the caller must end.
func Launch(name string, cmd *exec.Cmd) (*Process, error) {
	p := &Process{Name: name, Cmd: cmd, Out: &Output{}, done: make(chan struct{})}
	if cmd.Stdout == nil {
		cmd.Stdout = p.Out
	}
	if cmd.Stderr == nil {
		cmd.Stderr = p.Out
	}
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	}
	cmd.WaitDelay = time.Second // its children may keep the output open
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		cmd.Wait()
		close(p.done)
	}()
	return p, nil
}

// Start starts a process and stops it when the test ends. If the test has failed, it logs the end of the output.
func Start(t testing.TB, name string, cmd *exec.Cmd) *Process {
	t.Helper()
	if cmd.SysProcAttr == nil {
		// SIGTERM lets a supervisor stop its children, and a mount unmount.
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	}
	p, err := Launch(name, cmd)
	if err != nil {
		t.Fatalf("starting %s: %v", name, err)
	}
	t.Cleanup(func() {
		p.Stop(t)
		if t.Failed() {
			t.Logf("output of %s:\n%s", name, p.Out.Tail(60))
		}
	})
	return p
}

// Pid returns the process ID.
func (p *Process) Pid() int { return p.Cmd.Process.Pid }

// Signal sends a signal to the process. It fails if the process has exited.
func (p *Process) Signal(s os.Signal) error { return p.Cmd.Process.Signal(s) }

// SignalGroup sends a signal to the process group that the process leads.
func (p *Process) SignalGroup(s syscall.Signal) error { return syscall.Kill(-p.Pid(), s) }

// Exited reports whether the process has exited.
func (p *Process) Exited() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// ExitsWithin waits for the process to exit, and reports whether it did within the limit.
func (p *Process) ExitsWithin(limit time.Duration) bool {
	select {
	case <-p.done:
		return true
	case <-time.After(limit):
		return p.Exited()
	}
}

// Wait waits for the process to exit and returns its exit code, which is -1 if a signal ended it.
func (p *Process) Wait(t testing.TB) int {
	t.Helper()
	if !p.ExitsWithin(limit) {
		t.Fatalf("%s still runs after %s:\n%s", p.Name, limit, p.Out.Tail(60))
	}
	return p.Cmd.ProcessState.ExitCode()
}

// Await returns when the output contains the text. It fails the test if the process exits first.
func (p *Process) Await(t testing.TB, text string) {
	t.Helper()
	printed := func() bool { return strings.Contains(p.Out.String(), text) }
	wait.For(limit, func() bool { return p.Exited() || printed() })
	if !printed() {
		t.Fatalf("%s did not print %q (exited: %t):\n%s", p.Name, text, p.Exited(), p.Out)
	}
}

// Kill ends the process and its group with SIGKILL, and waits for it.
func (p *Process) Kill() {
	p.SignalGroup(syscall.SIGKILL)
	p.Signal(syscall.SIGKILL)
	<-p.done
}

// Stop ends the process with SIGTERM, even if it is paused, and kills what remains of its group. A process that ignores SIGTERM fails the
// test.
func (p *Process) Stop(t testing.TB) {
	t.Helper()
	p.SignalGroup(syscall.SIGCONT)
	p.Signal(syscall.SIGTERM)
	if !p.ExitsWithin(wait.Limit) {
		t.Errorf("%s did not exit after SIGTERM", p.Name)
	}
	p.Kill()
}

// limit is how long a process may take for a step. One step can be the start of a whole cluster.
const limit = 3 * wait.Limit

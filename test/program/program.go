// Package program builds goosefs once for the tests of a package, which run it as users do.
package program

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"goosefs/test/wait"
)

// variable names the program under test, for all tests: one that is there already, or the one that Main builds.
const variable = "GOOSEFS_TEST_BINARY"

// Main builds the program, static, and runs a package's tests. It returns what the process ends with; call it in TestMain,
// when flags are parsed.
func Main(m *testing.M) int { return With(m.Run) }

// With is [Main] for another way to run the tests.
func With(run func() int) int {
	if os.Getenv(variable) != "" {
		return run()
	}
	dir, err := os.MkdirTemp("", "goosefs-program-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	path, err := build(dir)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	os.Setenv(variable, path)
	return run()
}

func build(dir string) (path string, err error) {
	path = filepath.Join(dir, "goosefs")
	cmd := exec.Command("go", "build", "-trimpath", "-o", path, "goosefs")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("go build: %w\n%s", err, out)
	}
	return path, nil
}

// Path returns the path of the program under test. In a package without [Main] it builds the program for this test. The second argument
// is ignored.
func Path(t testing.TB, _ string) string {
	t.Helper()
	path, err := filepath.Abs(os.Getenv(variable))
	if os.Getenv(variable) == "" {
		path, err = build(t.TempDir())
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// Need ends a test for want of something on this machine: it skips, or fails where everything is to be tested.
func Need(t testing.TB, err error) {
	t.Helper()
	if err == nil {
		return
	}
	if os.Getenv("GOOSEFS_TEST_ALL") == "1" {
		t.Fatal(err)
	}
	t.Skip(err)
}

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

// Output is what a process has printed so far. Several goroutines may write and read it.
type Output struct {
	mu struct {
		sync.Mutex
		bytes.Buffer
	}
}

// Write implements [io.Writer].
func (o *Output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.mu.Write(p)
}

// String is all of it.
func (o *Output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.mu.String()
}

// Tail is the last lines.
func (o *Output) Tail(n int) string { return LastLines(o.String(), n) }

// LastLines are the last n lines of a text.
func LastLines(text string, n int) string {
	lines := strings.SplitAfter(text, "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "")
}

package program_test

import (
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"goosefs/test/program"
)

// recorder keeps the failure of a test instead of ending it.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatalf(format string, args ...any) { r.failure = fmt.Sprintf(format, args...) }

func TestOutputAndExitCode(t *testing.T) {
	p := program.Start(t, "sh", exec.Command("sh", "-c", "echo one; echo two >&2; exit 3"))
	p.Await(t, "one\ntwo\n")
	if code := p.Wait(t); code != 3 || !p.Exited() {
		t.Errorf("exit code %d, exited %t", code, p.Exited())
	}
	r := &recorder{TB: t}
	p.Await(r, "three")
	if !strings.Contains(r.failure, `sh did not print "three" (exited: true)`) {
		t.Errorf("failure: %q", r.failure)
	}
}

func TestPausedProcessIsStoppedWithTheTest(t *testing.T) {
	var p *program.Process
	t.Run("start", func(t *testing.T) {
		p = program.Start(t, "sleep", exec.Command("sleep", "3600"))
		if err := p.SignalGroup(syscall.SIGSTOP); err != nil || p.ExitsWithin(0) {
			t.Errorf("pausing: %v, exited %t", err, p.Exited())
		}
	})
	if signal := p.Cmd.ProcessState.Sys().(syscall.WaitStatus).Signal(); signal != syscall.SIGTERM {
		t.Errorf("ended by %v", signal)
	}
}

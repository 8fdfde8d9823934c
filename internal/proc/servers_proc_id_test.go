package proc

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"goosefs/test/need"
	"goosefs/test/wait"
)

func TestProcIDNamesTheChild(t *testing.T) {
	child := exec.Command("sleep", "600")
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	defer child.Wait()
	defer child.Process.Kill()
	id := ID(child.Process.Pid)
	for _, step := range []struct {
		signal syscall.Signal
		want   ServerState
	}{{syscall.SIGSTOP, Stopped}, {syscall.SIGCONT, Runs}} {
		if err := child.Process.Signal(step.signal); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "the state follows the signal", func() bool { return ServerStateOf(id) == step.want })
	}
}

func TestProcIDWithTheProcOfAnotherNamespace(t *testing.T) {
	need.Root(t)
	inner := exec.Command(os.Args[0], "-test.run=^TestProcIDNamesTheChild$")
	inner.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	if output, err := inner.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, output)
	}
}

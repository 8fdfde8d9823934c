package apiservertest

import (
	"os/exec"
	"runtime"
	"syscall"
	"testing"
)

// Spawn starts a program that ends with the test, even if the test's process is killed. The channel is closed when it has ended, and
// c.ProcessState then says how.
func Spawn(t testing.TB, c *exec.Cmd) <-chan struct{} {
	t.Helper()
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started, ended := make(chan error), make(chan struct{})
	go func() {
		defer close(ended)
		// The kernel sends the signal when the thread ends that started the program. The lock keeps other goroutines from ending this
		// thread. Without the unlock it would end here, and kill the programs that others have started on it before.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		started <- c.Start()
		c.Wait()
	}()
	check(t, <-started)
	t.Cleanup(func() {
		c.Process.Kill()
		<-ended
	})
	return ended
}

package mount

import (
	"os/exec"
	"testing"
	"time"

	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

func TestSignalEndsWaitForLock(t *testing.T) {
	dir := writable(t, rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1}))
	holder, waiter := openToLock(t, dir+"/lock"), openToLock(t, dir+"/lock")
	check(t, unix.Flock(int(holder.Fd()), unix.LOCK_EX))
	flock := exec.Command("flock", "--timeout", "0.1", "--conflict-exit-code", "42", "0") // its timer is a handled signal
	flock.Stdin = waiter
	defer time.AfterFunc(wait.Limit, func() { holder.Close() }).Stop()
	if err := flock.Run(); flock.ProcessState.ExitCode() != 42 {
		t.Errorf("flock: %v, want a timeout", err)
	}
}

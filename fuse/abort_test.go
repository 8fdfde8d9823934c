package fuse

import (
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// A mount that is given up leaves no program hanging, though a process still has its connection.
func TestAbortEndsAConnectionThatIsHeld(t *testing.T) {
	needFuse(t)
	needRoot(t)
	dir := t.TempDir()
	c, err := Attach(t.Context(), nil, dir, Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(dir, unix.MNT_DETACH)
	defer c.Close()
	if c.Abort(); c.Alive() {
		t.Fatal("the connection goes on")
	}
	wantErrno(t, "statfs", unix.Statfs(dir, new(unix.Statfs_t)), syscall.ENOTCONN)
}

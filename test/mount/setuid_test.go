package mount

import (
	"errors"
	"os"
	"runtime"
	"testing"

	"goosefs/fuse"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// Whoever may append to another user's program does not get that user's rights by it.
func TestAppendClearsSetuid(t *testing.T) {
	need.Root(t)
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	dir, _ := showAs(t, c.Client(), fuse.Options{Writable: true, AllowOther: true, UID: -1, GID: -1})
	check(t, os.WriteFile(dir+"/f", []byte("a"), 0o644), unix.Chmod(dir+"/f", 0o6777))
	f, written := openAs(t, dir+"/f", os.O_WRONLY|os.O_APPEND), make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with its rights
		err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &new([2]unix.CapUserData)[0])
		_, unwritten := f.WriteString("b")
		written <- errors.Join(err, unwritten)
	}()
	check(t, <-written, f.Close())
	wait.Until(t, "the bits are gone", func() bool {
		var st unix.Stat_t
		return unix.Stat(dir+"/f", &st) == nil && st.Mode&0o7777 == 0o777 && st.Size == 2
	})
}

package mount

import (
	"context"
	"errors"
	"os"
	"syscall"
	"testing"

	"goosefs/fuse"
	"goosefs/test/need"
	"goosefs/test/rolestest"
)

func TestAbandonedMountEndsWithoutPublishing(t *testing.T) {
	need.Root(t)
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	write(t, c, "f", []byte("the whole file"))
	dir, m := showAs(t, c.Client(), fuse.Options{Writable: true})
	defer syscall.Unmount(dir, syscall.MNT_DETACH)
	f, err := os.Create(dir + "/f")
	check(t, err)
	defer f.Close()
	_, err = f.WriteString("half")
	check(t, err)

	hushed, stop := context.WithCancel(t.Context())
	m.Abandon(hushed)
	stop() // a process would exit now. This one waits for the mount's goroutines, and those may be about to notify the kernel
	if err := os.Mkdir(dir+"/d", 0o755); !errors.Is(err, syscall.ENOTCONN) {
		t.Fatalf("mkdir: %v, want ENOTCONN", err)
	}
	<-m.Ended()
	if got := stat(t, c.Client(), "/f").Length; got != int64(len("the whole file")) {
		t.Errorf("the file has %d bytes", got)
	}
}

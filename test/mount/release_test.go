package mount

import (
	"errors"
	"os"
	"os/exec"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// lateRelease has a mapping delay the release of a file until it is open again, and then waits for the end of its input. It runs in a process
// of its own: a page fault in the one that serves the mount can deadlock with the garbage collector.
const lateRelease = `
import os, sys, mmap
from ctypes import *
libc = CDLL(None)
libc.mmap.restype = c_void_p
path, how = sys.argv[1:]
fd = os.open(path, os.O_RDWR | os.O_CREAT)
os.write(fd, b"whole")
pages = c_void_p(libc.mmap(None, c_size_t(5), mmap.PROT_READ | mmap.PROT_WRITE, mmap.MAP_SHARED, fd, c_long(0)))
os.close(fd)
if how == "replaced":
    os.write(os.open(path, os.O_WRONLY | os.O_TRUNC), b"half")
else:
    os.open(path, os.O_WRONLY)
    memmove(pages, b"pages", 5)
libc.munmap(pages, c_size_t(5))
print(flush=True)
sys.stdin.read()
`

// The kernel releases a file some time after its close. That publishes mapped pages, but not the unfinished work of the next writer.
func TestLateRelease(t *testing.T) {
	need.Installed(t, "python3")
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Quota: 64 << 20})
	dir, m := showAs(t, c.Client(), fuse.Options{Writable: true, UID: -1, GID: -1})
	other := c.Client()
	othersSee := func(path, want string) {
		t.Helper()
		info, err := other.Stat(t.Context(), path, client.StatOptions{})
		if err != nil {
			t.Fatal(err)
		}
		f, got := other.OpenInfo(info), make([]byte, info.Length)
		defer f.Close()
		if n, err := f.ReadAt(t.Context(), got, 0); string(got[:n]) != want {
			t.Errorf("others see %q (%v) in %s, want %q", got[:n], err, path, want)
		}
	}
	for how, want := range map[string]struct{ released, closed string }{"replaced": {"whole", "half"}, "mapped": {"pages", "pages"}} {
		child := exec.CommandContext(t.Context(), "python3", "-c", lateRelease, dir+"/"+how, how)
		child.Stderr = os.Stderr
		in, inErr := child.StdinPipe()
		out, outErr := child.StdoutPipe()
		if err := errors.Join(inErr, outErr, child.Start()); err != nil {
			t.Fatal(err)
		}
		if _, err := out.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "the first opening is released", func() bool { return m.Stats().Open == 1 })
		othersSee("/"+how, want.released)
		if err := errors.Join(in.Close(), child.Wait()); err != nil {
			t.Fatal(err)
		}
		othersSee("/"+how, want.closed)
	}
}

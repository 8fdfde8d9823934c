package fuse

import (
	"os"
	"sync/atomic"
	"syscall"
	"testing"

	"goosefs/client"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

const switchAfter = 10

// reread opens a small file, whose pages the kernel has, so many times.
func reread(t *testing.T, dir string, m *view, times int) {
	t.Helper()
	open := m.Stats().Open
	for range times {
		wantContent(t, dir+"/small", "x")
		wait.Until(t, "the release", func() bool { return m.withoutOpen() || m.Stats().Open == open })
	}
}

func TestOpensEndWhenTheyAreTheWholeCost(t *testing.T) {
	tree := newMemTree()
	large := randomBytes(passthroughFrom)
	tree.put("/large", large)
	tree.put("/small", []byte("x"))
	tree.put("/held", []byte("held"))
	dir, m := mounted(t, tree, Options{NoOpenAfter: switchAfter})

	for range 3 {
		reread(t, dir, m, switchAfter-2)
		wantContent(t, dir+"/large", string(large))
		wait.Until(t, "the release", func() bool { return m.Stats().Open == 0 })
	}
	f := openFile(t, dir+"/large")
	if reread(t, dir, m, 3*switchAfter); m.withoutOpen() {
		t.Fatal("the mount has switched among large files")
	}
	held := openFile(t, dir+"/held")
	if err := unix.Flock(int(held.Fd()), unix.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	f.Close()
	wait.Until(t, "the switch", func() bool {
		wantContent(t, dir+"/small", "x")
		return m.withoutOpen()
	})
	opens := m.Stats().Opens
	if reread(t, dir, m, switchAfter); m.Stats().Opens != opens {
		t.Error("the kernel still asks")
	}

	// A file that was open at the switch stays readable, and its lock ends with it.
	if got := whole(t, held); string(got) != "held" {
		t.Errorf("read %q", got)
	}
	rival := openFile(t, dir+"/held")
	if err := unix.Flock(int(rival.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != syscall.EWOULDBLOCK {
		t.Errorf("a second lock: %v", err)
	}
	held.Close()
	wait.NoError(t, "the lock", func() error { return unix.Flock(int(rival.Fd()), unix.LOCK_EX|unix.LOCK_NB) })
	rival.Close()
	tree.put("/held", []byte("changed"))
	tree.push("/held")
	wait.Until(t, "the new version", sees(dir+"/held", "changed"))
	wait.Until(t, "the end of all handles", func() bool {
		m.askToForget(m.openNodes.all())
		return m.Stats().Open == 0
	})
	wantContent(t, dir+"/large", string(large))
}

func TestColdFilesAreAlwaysOpened(t *testing.T) {
	tree := newMemTree()
	tree.put("/small", []byte("x"))
	dir, m := mounted(t, tree, Options{NoOpenAfter: switchAfter})
	for range 3 * switchAfter {
		f, err := os.Open(dir + "/small")
		if err != nil {
			t.Fatal(err)
		}
		forgetPages(t, f)
		whole(t, f)
		f.Close()
	}
	if m.withoutOpen() {
		t.Error("the mount has switched")
	}
}

// notingTree counts the uses that workers are to be told of.
type notingTree struct {
	*memTree
	uses atomic.Int64
}

func (t *notingTree) NoteUse(client.Info) { t.uses.Add(1) }

func TestReadsFromTheKernelsPagesAreNoted(t *testing.T) {
	tree := &notingTree{memTree: newMemTree()}
	tree.put("/small", []byte("x"))
	dir, m := mounted(t, tree, Options{})
	if reread(t, dir, m, 3); tree.uses.Load() != 2 {
		t.Errorf("%d uses were noted, want those after the first", tree.uses.Load())
	}
}

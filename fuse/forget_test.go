package fuse

import (
	"fmt"
	"os"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/wait"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// A program lists a great many files: the kernel is asked to forget those that nobody opened, and all are still there.
func TestListedFilesAreForgotten(t *testing.T) {
	const files = 4000
	tree := newMemTree()
	for i := range files {
		tree.put(fmt.Sprintf("/d/f%04d", i), []byte("x"))
	}
	dir, m := mounted(t, tree, Options{Memory: 2 << 20})
	wantContent(t, dir+"/d/f0000", "x") // the oldest, and a program has it open
	open := openFile(t, dir+"/d/f0000")
	list := func() {
		t.Helper()
		entries, err := os.ReadDir(dir + "/d")
		if err != nil || len(entries) != files {
			t.Fatalf("%d of %d files, %v", len(entries), files, err)
		}
		for _, e := range entries {
			if _, err := e.Info(); err != nil {
				t.Fatal(err)
			}
		}
	}
	list()
	known := func() int { return len(m.nodes.nodes()) }
	wait.Until(t, fmt.Sprintf("the kernel knows %d files at most", m.maxListed), func() bool { return known() <= m.maxListed+3 })
	if got := whole(t, open); string(got) != "x" {
		t.Errorf("the open file reads %q", got)
	}
	d, _ := m.nodes.child(rootIno, "d")
	if flags := (node{m, d.node}).beginListing(); flags&gofuse.FOPEN_KEEP_CACHE != 0 {
		t.Error("the kernel may show names that it would have to ask for one by one")
	}
	list()
}

// A file changes in its source after it was listed, and is opened then for the first time: the program reads what is there now.
func TestChangedBeforeItsFirstOpen(t *testing.T) {
	tree := newMemTree()
	old := tree.put("/d/f", []byte("old"))
	tree.update("/d/f", func(i *client.Info) { i.Blocks = nil }) // no worker has it
	dir, _ := mounted(t, tree, Options{})
	if _, err := os.Stat(dir + "/d/f"); err != nil {
		t.Fatal(err)
	}
	tree.put("/d/f", []byte("new one"))
	tree.dropData(old)
	wantContent(t, dir+"/d/f", "new one")
}

// Programs look at the flags of the mount before they write.
func TestAccessSaysReadOnly(t *testing.T) {
	tree := newMemTree()
	tree.put("/f", []byte("x"))
	dir, _ := mounted(t, tree, Options{})
	const write = 2 // W_OK
	wantErrno(t, "access", syscall.Access(dir+"/f", write), syscall.EROFS)
	var s syscall.Stat_t
	if err := syscall.Stat(dir, &s); err != nil || s.Nlink != 1 {
		t.Errorf("the directory has %d links (%v): find would look for no directories in it", s.Nlink, err)
	}
}

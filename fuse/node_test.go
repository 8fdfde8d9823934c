package fuse

import (
	"bytes"
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/test/wait"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

func TestNodeIDs(t *testing.T) {
	seen := map[uint64]nodeID{}
	// Recoveries take the containers up to 2^39.
	for _, container := range []uint64{1, 2, 1<<32 - 1, 1 << 32, 1<<32 + 1, 1 << 38, 1<<39 - 1} {
		for _, generation := range []uint32{0, 1, generations - 1} {
			for _, history := range []uint32{0, 1, histories - 1} {
				id := nodeID{container<<24 | tagBits, generation, history}
				node := id.encode()
				if other, taken := seen[node]; taken || decodeNode(node) != id || node == ^uint64(0) {
					t.Errorf("%+v is node %x, which means %+v; before it: %+v", id, node, decodeNode(node), other)
				}
				seen[node] = id
			}
		}
	}
	// The process before a takeover has told the kernel such numbers.
	if got, want := decodeNode(3<<56|5<<24|tagBits), (nodeID{ino: 5<<24 | tagBits, generation: 3}); got != want {
		t.Errorf("the node means %+v, want %+v", got, want)
	}
}

func TestInheritedNodes(t *testing.T) {
	const ino, other = 5<<24 | tagBits, 6<<24 | tagBits
	s := &inodes{history: 1}
	old := nodeID{ino: ino}.encode()
	if s.number(old) != 0 || s.current(old) || s.identity(ino) == old || !s.current(rootIno) {
		t.Fatal("a node of an earlier history stands for a file")
	}
	s.adopt(old, other)
	s.adopt(old, ino)
	if s.number(old) != other || !s.current(old) || s.identity(other) != old || s.identity(ino) == old {
		t.Fatal("a directory does not stand for the first one at its path")
	}
	if s.forget(old); s.number(old) != 0 || s.identity(other) == old {
		t.Error("a forgotten directory stays adopted")
	}
}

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
	if flags := m.dir(d.node).beginListing(); flags&gofuse.FOPEN_KEEP_CACHE != 0 {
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

// Others write to a worker's file, or cut it off, while a program reads it directly. That one sees what is on the disk. But
// who opens it from then on gets the right bytes, all of them, as long as the first is open and afterwards.
func TestOthersChangeAFileThatIsOpen(t *testing.T) {
	needRoot(t) // for passthrough
	for what, spoil := range map[string]func(path string) error{
		"overwritten": func(path string) error {
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			if err != nil {
				return err
			}
			defer f.Close()
			_, err = f.WriteAt([]byte("not what it was"), 1<<20)
			return err
		},
		"cut off": func(path string) error { return os.Truncate(path, 1<<20) },
	} {
		t.Run(what, func(t *testing.T) {
			tree := newDiskTree()
			data := randomBytes(3 << 20)
			id := tree.put("/f", data)
			path := tree.keep(t, id, data)
			dir, m := mounted(t, tree, Options{XAttrs: true})
			closed := func(left int64, files ...*os.File) { // left are open
				t.Helper()
				for _, f := range files {
					f.Close()
				}
				wait.Until(t, "they are closed", func() bool { return m.Stats().Open == left })
			}
			right := func(when string, direct, spoiled int64) *os.File {
				t.Helper()
				f, err := os.Open(dir + "/f")
				if err != nil {
					t.Fatal(when, err)
				}
				t.Cleanup(func() { f.Close() })
				if !bytes.Equal(whole(t, f), data) {
					t.Errorf("%s: other bytes", when)
				}
				if s := m.Stats(); s.Direct != direct || s.Spoiled != spoiled {
					t.Errorf("%s: %+v", when, s)
				}
				return f
			}
			a := right("at first", 1, 0)
			stale, err := os.OpenFile(dir+"/f", unix.O_PATH, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer stale.Close()
			if err := spoil(path); err != nil {
				t.Fatal(err)
			}
			tree.lose(id) // the worker looks at it, too
			b := right("when it was changed", 1, 1)
			wantMapped(t, dir+"/f", data)
			tree.keep(t, id, data) // another file, for the worker dropped that one
			c := right("when the worker has it again", 1, 1)
			closed(2, a)
			d := right("when the first is closed", 1, 1)
			closed(0, b, c, d)
			e := right("when all are closed", 2, 1)
			f := right("and again", 3, 1)
			_, err = os.Open(fmt.Sprintf("/proc/self/fd/%d", stale.Fd()))
			wantErrno(t, "the old inode", err, syscall.ESTALE)
			closed(0, e, f)
			if s := m.Stats(); s.Passed != 2 || s.Failed != 0 {
				t.Errorf("%+v", s)
			}
		})
	}
}

// A worker vouches for a file that others only touched, and nobody has to for one that is unlinked.
func TestHarmlessChangesOfAFileThatIsOpen(t *testing.T) {
	tree := newDiskTree()
	data := randomBytes(2 << 20)
	id := tree.put("/f", data)
	path := tree.keep(t, id, data)
	dir, m := mounted(t, tree, Options{})
	read := func(when string, asked int) {
		t.Helper()
		if !bytes.Equal(whole(t, openFile(t, dir+"/f")), data) {
			t.Errorf("%s: other bytes", when)
		}
		tree.disk.Lock()
		defer tree.disk.Unlock()
		if tree.disk.asked != asked || m.Stats().Spoiled != 0 || m.Stats().Direct != m.Stats().Opens {
			t.Errorf("%s: the worker was asked %d times, want %d; %+v", when, tree.disk.asked, asked, m.Stats())
		}
	}
	read("at first", 1)
	read("nothing has changed", 1)
	if err := os.Chtimes(path, time.Now(), time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	read("touched", 2)
	read("and nothing since", 2)
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	tree.lose(id)
	read("unlinked", 2)
}

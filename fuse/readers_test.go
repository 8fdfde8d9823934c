package fuse

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// forgetPages has the kernel drop the pages of a file.
func forgetPages(t *testing.T, f *os.File) {
	t.Helper()
	if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
		t.Fatal(err)
	}
}

func TestReadsWithoutOpen(t *testing.T) {
	tree := newMemTree()
	data := randomBytes(3<<20 + 5)
	tree.put("/large", data)
	tree.put("/small", []byte("x"))
	tree.put("/empty", nil)
	dir, m := mounted(t, tree, Options{NoOpen: true})
	wantContent(t, dir+"/small", "x")
	if tree.count("close") != 1 {
		t.Error("a file that was read whole by one request was not closed after it")
	}
	wantContent(t, dir+"/empty", "")
	wantContent(t, dir+"/large", string(data))
	reads := m.Stats().Reads
	for range 3 {
		wantContent(t, dir+"/small", "x")
		wantContent(t, dir+"/large", string(data))
	}
	if m.Stats().Reads != reads {
		t.Error("pages were not kept")
	}
	wait.Until(t, "files that nobody reads are closed", func() bool { return m.Stats().Open == 0 })
	if opens := m.Stats().Opens; tree.count("close") != int(opens) {
		t.Errorf("%d were opened and %d closed", opens, tree.count("close"))
	}

	f, err := os.Open(dir + "/large")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			for at := int64(i) << 12; at < int64(len(data)); at += 256 << 10 {
				got := make([]byte, min(1000, int64(len(data))-at))
				if _, err := f.ReadAt(got, at); err != nil || !bytes.Equal(got, data[at:][:len(got)]) {
					t.Errorf("at %d: %v", at, err)
				}
				unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
			}
		})
	}
	wg.Wait()
}

// What a program has open is a version, though it never told us.
func TestWithoutOpenAFileStaysWithItsVersion(t *testing.T) {
	tree := newMemTree()
	id := tree.put("/f", []byte(oldText))
	dir, _ := mounted(t, tree, Options{NoOpen: true})
	wantContent(t, dir+"/f", oldText)
	f, err := os.Open(dir + "/f")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	tree.put("/f", []byte(newText))
	tree.push("/f")
	wait.Until(t, "the new version is read", sees(dir+"/f", newText))
	forgetPages(t, f)
	got, err := io.ReadAll(f)
	if err != nil || string(got) != oldText {
		t.Errorf("the open file reads %q, %v", got, err)
	}
	tree.dropData(id)
	forgetPages(t, f)
	_, err = f.ReadAt(make([]byte, 10), 0)
	wantErrno(t, "reading a version that is gone", err, syscall.ESTALE)
	wantContent(t, dir+"/f", newText)
	tree.remove("/f")
	tree.push("/f")
	wait.Until(t, "it is gone", absent(dir+"/f"))
}

// The shelf on its own: what is idle is bounded, what is read is never closed, and after the end nothing is kept.
func TestIdleUnopenedFiles(t *testing.T) {
	tree := newMemTree()
	m := &view{Mounted: &Mounted{}, tree: tree}
	s := &m.readers
	var nodes []*nodeReader
	for i := range maxIdleFiles + 10 {
		info := client.Info{Path: fmt.Sprintf("/%d", i)}
		nodes = append(nodes, s.acquire(node{m, uint64(i + 2)}, readVersion{}, true, func() File { return tree.OpenInfo(info) }))
	}
	again := s.acquire(nodes[0].n, readVersion{}, true, func() File { t.Error("opened twice"); return nil })
	for _, n := range nodes {
		s.release(n, false)
	}
	if open := m.stats.openNow.Load(); open != maxIdleFiles+1 || tree.count("close") != 9 {
		t.Errorf("%d are open, %d were closed", open, tree.count("close"))
	}
	if !s.holds(nodes[0].n.id) || s.holds(nodes[1].n.id) || again.readers != 1 {
		t.Error("the one that is read is not kept, or the one that was read first is")
	}
	s.close()
	if open := m.stats.openNow.Load(); open != 1 {
		t.Errorf("%d are open after the end", open)
	}
	s.release(nodes[0], false)
	if open := m.stats.openNow.Load(); open != 0 || tree.count("close") != len(nodes) {
		t.Errorf("%d are open after the last read", open)
	}
}

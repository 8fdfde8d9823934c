package fuse

import (
	"bytes"
	"fmt"
	"io"
	"runtime"
	"testing"

	"goosefs/test/wait"
)

// streamedTree mounts large files /a/0 to /a/7 and /b/0. The test stays on one thread.
type streamedTree struct {
	*testing.T
	dir  string
	m    *view
	data []byte
}

func newStreamedTree(t *testing.T) streamedTree {
	tree, data := newDiskTree(), randomBytes(streamedFile+5)
	tree.fills = true
	for i := range 8 {
		tree.put(fmt.Sprint("/a/", i), data)
	}
	tree.put("/b/0", data)
	tree.put("/a/small", data[:streamedFile-1])
	dir, m := mounted(t, tree, Options{})
	runtime.LockOSThread()
	t.Cleanup(runtime.UnlockOSThread)
	return streamedTree{t, dir, m, data}
}

// read reads the first bytes of a file in pieces, and reports whether that bypassed the kernel's pages.
func (t streamedTree) read(name string, piece, bytesWanted int) (bypassed bool) {
	t.Helper()
	f := openFile(t.T, t.dir+name)
	t.m.handles.files.mu.RLock()
	for _, h := range t.m.handles.files.values {
		bypassed = h.bypasses()
	}
	t.m.handles.files.mu.RUnlock()
	buf := make([]byte, piece)
	for off := 0; off < bytesWanted; off += piece {
		n, err := f.Read(buf)
		if err != nil && err != io.EOF || n == 0 || !bytes.Equal(buf[:n], t.data[off:off+n]) {
			t.Errorf("%s has %d wrong bytes at %d: %v", name, n, off, err)
			break
		}
	}
	f.Close()
	if !wait.For(wait.Limit, func() bool { return t.m.Stats().Open == 0 }) {
		t.Error("the file stays open")
	}
	return bypassed
}

func TestBypassIsEarned(t *testing.T) {
	const large, small, all = 1<<20 + 3, 8 << 10, streamedFile - 1
	type step struct {
		name         string
		piece, bytes int
		bypasses     bool
	}
	for name, steps := range map[string][]step{
		"large reads":          {{"/a/0", large, all, false}, {"/a/1", large, all, true}, {"/a/2", 64 << 10, all, true}, {"/a/3", large, all, true}},
		"small reads":          {{"/a/0", small, all, false}, {"/a/1", small, all, false}},
		"a part":               {{"/a/0", large, all / 4, false}, {"/a/1", large, all, false}, {"/a/2", large, all / 4, true}, {"/a/3", large, all, false}},
		"another directory":    {{"/a/0", large, all, false}, {"/b/0", large, all, false}},
		"a small file":         {{"/a/0", large, all, false}, {"/a/small", large, all, false}, {"/a/1", large, all, true}},
		"a second pass":        {{"/a/0", large, all, false}, {"/a/1", large, all, true}, {"/a/1", large, all, false}},
		"reads that get small": {{"/a/0", large, all, false}, {"/a/1", small, all, true}, {"/a/2", large, all, false}, {"/a/3", large, all, false}},
	} {
		t.Run(name, func(t *testing.T) {
			tree := newStreamedTree(t)
			for i, s := range steps {
				if got := tree.read(s.name, s.piece, s.bytes); got != (s.bypasses && tree.m.expectsPassthrough()) {
					t.Errorf("step %d, %+v: bypasses %v", i, s, got)
				}
			}
		})
	}
}

// Without passthrough a second pass needs the mount's pages.
func TestNoBypassWithoutPassthrough(t *testing.T) {
	tree := newStreamedTree(t)
	tree.m.passthrough.unable.Store(true)
	if tree.read("/a/0", 1<<20, streamedFile); tree.read("/a/1", 1<<20, streamedFile) {
		t.Error("the file bypasses the pages")
	}
}

func TestBypassIsNotPassedOn(t *testing.T) {
	tree := newStreamedTree(t)
	tree.read("/a/0", 1<<20, streamedFile)
	other := make(chan bool)
	go func() { other <- tree.read("/a/1", 1<<20, 1) }() // on another thread
	if <-other {
		t.Error("another thread has bypassed the pages")
	}
}

func TestMappingLosesTheBypass(t *testing.T) {
	for _, intoPages := range []bool{false, true} {
		n, s := node{m: &view{Mounted: &Mounted{}}}, &stream{length: streamedFile, bypasses: true}
		s.note(n, 0, viewResult{data: make([]byte, streamedFile)}, intoPages)
		if right := n.m.streamers.of(s.by); !right.earned || right.lost != intoPages {
			t.Errorf("a read into pages %v: %+v", intoPages, right)
		}
	}
}

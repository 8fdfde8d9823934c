package fuse

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"goosefs/internal/kernel"
)

const (
	streamedFile = 16 << 20  // bytes from which on a file may be streamed
	streamedRead = 128 << 10 // the kernel's first read, if the program asks for about 32 KiB or more
	dropStep     = 8 << 20
	maxStreamers = 4096
)

// stream watches the reads of one open large file, so that a single pass over it does not fill the memory with the mount's pages.
// A file that is whole on this host's disk needs none: passthrough, or reads that leave the worker's file without pages, keep one copy.
//
// Bypassing the pages (FOPEN_DIRECT_IO) saves allocating them and one of two copies, but makes each read a request, and is decided at the
// open. So it is earned: a thread that has read most of a large file in large reads gets it for its next file of that directory, unless
// the kernel may have pages of that one. A thread that then maps the file, or makes small reads, earns nothing more there.
//
// Any other pass that brings a file into the cache has its pages dropped behind it, if later opens read the worker's by passthrough.
// A program that maps the file keeps its pages, as does one that skips or repeats reads, or shares the file with another.
type stream struct {
	by       streamer
	length   int64
	bypasses bool
	isMapped func() bool // nil: no pages are dropped

	bytes, reads, dropped atomic.Int64
	large                 atomic.Bool // the first read was; later ones may be the kernel's readahead
}

// streamer is a thread that reads the files of a directory. All threads outside the mount's PID namespace have the number 0.
type streamer struct {
	thread uint32
	dir    uint64
}

// bypassRight is what a streamer has earned.
type bypassRight struct{ earned, lost bool }

// newStream is called before the node counts as used. It returns nil for a file that is not streamed.
func (n node) newStream(thread uint32, length int64) *stream {
	if length < streamedFile || !n.m.notifier.mapsDirect() {
		return nil
	}
	known, _ := n.m.nodes.get(n.id)
	s := &stream{by: streamer{thread, known.dir}, length: length}
	fresh := !known.used && n.draft() == nil
	n.m.streamers.changeBounded(s.by, maxStreamers, func(r *bypassRight) { s.bypasses, r.earned = fresh && r.earned && !r.lost, false })
	return s
}

// beginFirstPass is called by the open that finds a file not cached.
func (h *handle) beginFirstPass() {
	m := h.n.m
	if h.stream == nil || h.bypasses() || !m.wantsDirect(*h.opened) || m.changes != nil || !m.kept.offer().Has(kernel.Passthrough) || m.passthrough.unable.Load() || m.at.helper != "" {
		return
	}
	h.stream.isMapped = sync.OnceValue(func() bool {
		maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", h.stream.by.thread))
		return err != nil || strings.Contains(string(maps), fmt.Sprintf(" %d ", h.n.ino()))
	})
}

// note counts a read. One into the kernel's pages shows that the program maps a file which bypasses them.
func (s *stream) note(n node, off int64, read viewResult, intoPages bool) {
	size := int64(len(read.data))
	bytes, reads := s.bytes.Add(size), s.reads.Add(1)
	if reads == 1 {
		s.large.Store(size >= streamedRead)
	}
	if most := s.length / 4 * 3; bytes >= most && bytes-size < most {
		n.m.streamers.changeBounded(s.by, maxStreamers, func(r *bypassRight) {
			r.earned, r.lost = s.bypasses || s.large.Load(), r.lost || s.bypasses && (intoPages || bytes/reads < streamedRead/4)
		})
	}
	end := (off/dropStep - 1) * dropStep
	if s.isMapped == nil || !read.mapped || end <= s.dropped.Load() || max(bytes-off, off-bytes) >= dropStep/2 {
		return
	}
	go func() { // the read holds pages
		_, opens := n.m.openNodes.count(n.id)
		if from := s.dropped.Swap(end); from < end && opens == 1 && !s.isMapped() {
			n.m.notifier.pagesIn(n.id, from, end-from)
		}
	}()
}

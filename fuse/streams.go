package fuse

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"goosefs/client"
)

const (
	streamedFile = 16 << 20  // bytes from which on a file may be streamed
	streamedRead = 128 << 10 // the kernel's first read, if the program asks for about 32 KiB or more
	dropStep     = 8 << 20
	maxStreamers = 4096
)

// stream watches the first pass over a large file that later opens will read by passthrough. Those use the pages of the worker's file, so the
// mount's would be a second copy that nobody reads. Any other file keeps its pages, as on a local disk.
//
// Bypassing the pages (FOPEN_DIRECT_IO) saves allocating them and one of two copies, but makes each read a request, and is decided at the
// open. So it is earned: a thread that has read most of a large file in large reads gets it for its next file of that directory. A thread
// that then maps the file, or makes small reads, earns nothing more there.
//
// Otherwise the pages are dropped behind the reader, unless it maps the file, skips or repeats reads, or shares the file with another.
type stream struct {
	by       streamer
	length   int64
	bypasses bool
	isMapped func() bool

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

// newStream is for a file that a worker on this host is going to hold. It is called before the node counts as used, and may return nil.
func (n node) newStream(thread uint32, info client.Info) *stream {
	known, _ := n.m.nodes.get(n.id)
	if info.Length < streamedFile || known.used || !n.m.mayPass(info) || !n.m.expectsPassthrough() {
		return nil
	}
	s := &stream{by: streamer{thread, known.dir}, length: info.Length, isMapped: sync.OnceValue(func() bool {
		maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", thread))
		return err != nil || strings.Contains(string(maps), fmt.Sprintf(" %d ", n.ino()))
	})}
	n.m.streamers.changeBounded(s.by, maxStreamers, func(r *bypassRight) { s.bypasses, r.earned = r.earned && !r.lost, false })
	return s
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
	if s.bypasses || !read.mapped || end <= s.dropped.Load() || max(bytes-off, off-bytes) >= dropStep/2 {
		return
	}
	go func() { // the read holds pages
		_, opens := n.m.openNodes.count(n.id)
		if from := s.dropped.Swap(end); from < end && opens == 1 && !s.isMapped() {
			n.m.notifier.pagesIn(n.id, from, end-from)
		}
	}()
}

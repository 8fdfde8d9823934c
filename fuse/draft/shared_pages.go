package draft

import (
	"cmp"
	"context"
	"os"
	"sync"

	"goosefs/internal/client"
	"goosefs/internal/extent"
)

// The kernel writes a mapping back in whole pages. Such a page would undo what another host has written to its other bytes. So the leader
// notifies the writers of a file of a patch before it applies it, and its pages are then shared: of those, only the bytes count that a program has changed.
//
//  1. The mount has the kernel write the pages back and drop them, while the version that they came from can still be read. If it cannot wait
//     for that, it copies them.
//  2. [File.Separate] compares them with that version, and notes the unchanged bytes: unchanged.go.
//  3. The version is about to go. So what the kernel gets of those pages from now on is copied, to be compared later: given.go.
//  4. A patch with whole pages is applied only if no other has come first, or none of the pages has become shared: apply.go.

// mostShared bounds the spans that are noted for a file. Beyond it the pages between them count too.
const mostShared = 4096

func pageSize() int64 { return int64(os.Getpagesize()) }

// sharedPages are those of all files, by the number that the masters know. A file may be opened between a demand and its patch, so those
// without a draft count too. Its lock is taken last.
type sharedPages struct {
	mu            sync.Mutex
	recent, older map[int64]extent.Spans
}

func (s *sharedPages) add(file int64, pages extent.Spans) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.recent == nil {
		s.recent = make(map[int64]extent.Spans)
	}
	s.recent[file] = addPages(s.recent[file], pages)
}

func addPages(all, pages extent.Spans) extent.Spans {
	for _, p := range pages {
		all = all.Add(p.From, p.To)
	}
	if len(all) > mostShared {
		return all.Joined(mostShared / 2)
	}
	return all
}

// within is a copy of the part of a file's shared pages between two offsets.
func (s *sharedPages) within(file, from, to int64) extent.Spans {
	s.mu.Lock()
	defer s.mu.Unlock()
	pages := s.recent[file].Within(from, to)
	for _, p := range s.older[file].Within(from, to) {
		pages = pages.Add(p.From, p.To)
	}
	return pages
}

// age forgets the pages that were not added since the call before last.
func (s *sharedPages) age() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recent, s.older = nil, s.recent
}

// agePages is called every [coherence.SharedFor].
func (x *Files) agePages() {
	x.shared.age()
	for _, f := range x.openFiles() {
		if f.mappable.Load() {
			go f.forgetGiven() // the file may be busy
		}
	}
}

// SharePages notes the pages that another host is about to write, and returns them. f is nil unless a mapping of this host may write to them.
func (x *Files) SharePages(d client.Demand) (f *File, pages []client.Span) {
	if len(d.Writes) == 0 {
		return nil, nil
	}
	pages = extent.Spans(d.Writes).Widened(pageSize())
	x.shared.add(d.File, pages)
	if f = x.Version(d.File); f == nil || !f.mappable.Load() {
		return nil, nil
	}
	return f, pages
}

// MayBeMapped notes that the file is open for reading and writing, until its last close. read says that the kernel may have pages of which
// [File.Gave] has not heard. It returns the pages that are shared already. The caller has the kernel drop those.
func (f *File) MayBeMapped(read bool) []client.Span {
	if read {
		f.cached.addAll()
	}
	f.mu.RLock()
	defer f.mu.RUnlock()
	f.mappable.Store(true)
	return f.sharedWithin(0, noEnd)
}

// sharedWithin are the shared pages between two offsets.
func (f *File) sharedWithin(from, to int64) extent.Spans {
	return f.files.shared.within(f.info.FileNumber(), from, to)
}

// inPieces calls do for parts of some spans, each time with the file's lock and a buffer of that size.
func (f *File) inPieces(ctx context.Context, spans extent.Spans, do func(buf []byte, off int64) error) error {
	buf := make([]byte, min(piece, spans.Bytes()))
	for _, s := range spans {
		for at := s.From; at < s.To; at += piece {
			f.mu.Lock()
			err := do(buf[:min(piece, s.To-at)], at)
			if f.mu.Unlock(); err != nil || ctx.Err() != nil {
				return cmp.Or(err, ctx.Err())
			}
		}
	}
	return nil
}

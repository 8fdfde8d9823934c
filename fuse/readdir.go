package fuse

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"syscall"

	"goosefs/fuse/names"
	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/ufs"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// dirHandle is an open directory.
//
// Its offsets are 1 and 2 behind "." and "..", and then those of package places. The kernel mostly reads on where it was, or goes back a
// little: it may not have taken all of the last answer. It may also come with an offset that another handle or process has given, from its
// cache or from seekdir. Then a new reading begins at that place.
type dirHandle struct {
	n         node
	fills     bool // the kernel may keep the names it reads here
	inherited bool // another process has opened it, so the kernel may do that too

	mu     sync.Mutex
	at     uint64        // the offset before recent
	recent []placedEntry // from the last answer on
	trail  *names.Trail  // behind recent; nil: no reading has begun
	reader *dirReader
}

// placedEntry is an entry with the offset behind it.
type placedEntry struct {
	listed
	offset uint64
}

// dots is how many entries are before those of the listing.
const dots = 2

// OpenDir opens a directory. The listing begins when it is read: the kernel may know it already.
func (s *fileSystem) OpenDir(cancel <-chan struct{}, in *gofuse.OpenIn, out *gofuse.OpenOut) gofuse.Status {
	h := &dirHandle{n: node{s.m, in.NodeId}}
	ctx, stop := s.m.request(cancel, &in.InHeader)
	defer stop()
	if _, err := h.n.placed(ctx); err != nil && !h.n.retried(in.Pid) {
		return status(h.n.refuse("list", in.Pid, err))
	}
	s.m.retries.end(in.Pid)
	if !s.m.places.Inherited(h.n.id) {
		out.OpenFlags = h.n.beginListing()
	}
	h.fills = out.OpenFlags != 0
	out.Fh = s.m.handles.addDir(h)
	s.m.places.opened()
	return gofuse.OK
}

// ReleaseDir closes a directory.
func (s *fileSystem) ReleaseDir(in *gofuse.ReleaseIn) {
	if h := s.m.handles.dropDir(in.Fh); h != nil {
		h.close()
	}
	if !repeated(&in.InHeader) {
		s.m.places.released(in.Fh)
	}
}

// ReadDir lists names.
func (s *fileSystem) ReadDir(cancel <-chan struct{}, in *gofuse.ReadIn, out *gofuse.DirEntryList) gofuse.Status {
	return s.readDir(cancel, in, func(_ *listed, e gofuse.DirEntry) bool { return out.AddDirEntry(e) })
}

// ReadDirPlus lists names and attributes, so that ls -l needs no more.
func (s *fileSystem) ReadDirPlus(cancel <-chan struct{}, in *gofuse.ReadIn, out *gofuse.DirEntryList) gofuse.Status {
	dir := node{s.m, in.NodeId}
	return s.readDir(cancel, in, func(one *listed, e gofuse.DirEntry) bool {
		entry := out.AddDirLookupEntry(e)
		if entry == nil {
			return false
		}
		if e.Off > dots && !wire.NamePlaceholder(one.Info.ID) {
			dir.tellAsOf(one.Entry, e.Name, one.asOf, entry)
		}
		return true
	})
}

func (s *fileSystem) readDir(cancel <-chan struct{}, in *gofuse.ReadIn, add func(*listed, gofuse.DirEntry) bool) gofuse.Status {
	n := node{s.m, in.NodeId}
	h := s.m.handles.dir(in.Fh, func() *dirHandle { return &dirHandle{n: n, inherited: true} })
	ctx, stop := s.m.request(cancel, &in.InHeader)
	defer stop()
	given, err := h.read(ctx, in.Offset, func(one *placedEntry) bool {
		e := gofuse.DirEntry{Name: one.Info.Name, Mode: typeOf(one.Info), Ino: inoOf(one.Info), Off: one.offset}
		if one.offset <= dots {
			e.Ino = uint64(one.Info.ID)
		} else if wire.NamePlaceholder(one.Info.ID) {
			s.m.listings.forgotten(map[uint64]bool{n.id: true})
			e.Ino = gofuse.FUSE_UNKNOWN_INO
			if one.Info.ID == wire.UntypedName {
				e.Mode = 0
			}
		}
		return add(&one.listed, e)
	})
	switch {
	case given > 0: // the kernel asks again for what has failed
	case err != nil:
		return status(n.outcome("list", err))
	case h.inherited || h.fills && n.listingsDiffer():
		// The kernel's cache is about to be whole, and may lack the place of another reader. The kernel would search all of it for each
		// call of that reader, and take a cache that fills its last page for the end.
		s.m.notifier.attributes(n.id, syscall.S_IFDIR)
	}
	return gofuse.OK
}

// read gives entries from an offset on to add, until that has no more room, or the next entry is slow to come.
func (h *dirHandle) read(ctx context.Context, offset uint64, add func(*placedEntry) bool) (given int, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.seek(ctx, offset); err != nil {
		return 0, err
	}
	defer h.trail.Save()
	for patient := true; ; given++ { // a buffer may have room for many pages
		if given == len(h.recent) {
			if more, err := h.fetch(ctx, patient); !more {
				return given, err
			}
		}
		if !add(&h.recent[given]) {
			return given, nil
		}
		patient = h.recent[given].offset <= dots
	}
}

// fetch adds the next entry to recent. Unless it is patient, it may give up without an error.
func (h *dirHandle) fetch(ctx context.Context, patient bool) (more bool, err error) {
	for {
		one, more, err := h.reader.next(ctx, patient)
		if !more {
			return false, err
		}
		if offset, due := h.trail.Admit(one.Info.Name); due {
			h.recent = append(h.recent, placedEntry{one, offset})
			return true, nil
		}
	}
}

// errPlaceLost is the answer to an offset that has no meaning. To guess would lose names, or repeat them.
var errPlaceLost = fmt.Errorf("the name at which the reading of the directory stood is gone, and its place is not recorded: %w", syscall.ESTALE)

// seek goes to an offset, and forgets the entries before it.
func (h *dirHandle) seek(ctx context.Context, offset uint64) error {
	if offset > 0 && h.trail != nil && h.skipTo(offset) { // rewinddir shows what is new
		return nil
	}
	if names.IsPlace(offset) {
		if cursor, found := h.n.m.places.Find(h.n.id, offset); found {
			h.begin(offset, cursor)
			return nil
		}
	}
	h.begin(0, ufs.Cursor{})
	h.recent = append(h.recent, h.dot(1), h.dot(2))
	for !h.skipTo(offset) {
		if !names.IsPlace(offset) {
			return errPlaceLost
		}
		h.at, h.recent = h.recent[len(h.recent)-1].offset, h.recent[:0]
		switch more, err := h.fetch(ctx, true); {
		case err != nil:
			return err
		case !more:
			return errPlaceLost
		}
	}
	return nil
}

// skipTo is seek among the recent entries. It reports whether the offset is there.
func (h *dirHandle) skipTo(offset uint64) bool {
	if offset == h.at {
		return true
	}
	for i := range slices.Backward(h.recent) {
		if h.recent[i].offset == offset {
			h.at, h.recent = offset, slices.Delete(h.recent, 0, i+1)
			return true
		}
	}
	return false
}

// begin begins a reading at a place.
func (h *dirHandle) begin(offset uint64, cursor ufs.Cursor) {
	h.reader.close()
	h.at, h.recent = offset, nil
	h.trail, h.reader = h.n.m.places.Trail(h.n.id, cursor), &dirReader{n: h.n, cursor: cursor.Clone()}
}

// dot returns "." or "..", by the offset behind it.
func (h *dirHandle) dot(offset uint64) placedEntry {
	e := placedEntry{offset: offset}
	e.Info = client.Info{Name: ".."[:offset], Dir: true, ID: int64(h.n.ino())}
	if parent := h.n.m.nodes.parent(h.n.id); offset == dots && parent != 0 {
		e.Info.ID = int64(h.n.m.inodes.number(parent))
	}
	return e
}

func (h *dirHandle) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reader.close()
	if h.fills {
		h.n.endListing()
	}
}

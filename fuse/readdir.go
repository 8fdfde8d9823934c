package fuse

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/ufs"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// dirHandle is an open directory.
//
// Its offsets are 1 and 2 behind "." and "..", and then those of a [names.Trail]. The kernel mostly reads on where it was, or goes back a
// little: it may not have taken all of the last answer. It may also come with an offset that another handle or process has given, from its
// cache or from seekdir. Then a new reading begins at that place.
type dirHandle struct {
	n         dirNode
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
	h := &dirHandle{n: s.m.dir(in.NodeId)}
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
	dir := s.m.dir(in.NodeId)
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
	n := s.m.dir(in.NodeId)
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
		h.n.m.listings.end(h.n.id)
	}
}

// dirReader brings the entries of a directory behind a place: from the table of names while that has them, and else from a listing of the
// masters. That begins with the first name, so that the table gets all of it. The caller leaves out the names that have come.
type dirReader struct {
	n dirNode

	cursor ufs.Cursor // behind page
	page   []listed
	begun  bool
	asked  int // names that the table did not know

	stream chan listed // nil: it reads the table
	stop   context.CancelFunc
	err    error // with which the stream has ended
}

// listed is an entry, or the error that ends a listing.
type listed struct {
	names.Entry
	asOf moment // the entry has all that was pushed before
	err  error
}

const (
	tablePage = 256 // entries

	// A reading asks for so many changed names one by one, and for one more in each namesPerLookup. Beyond that a listing is cheaper.
	lookupsPerReading = 2
	namesPerLookup    = 200

	// pageGap is how long an answer that has entries waits for more. A longer pause is the wait for a page of the source.
	pageGap = 20 * time.Millisecond
)

// next returns the next entry. Unless it is patient, it waits for pageGap at most. An interrupted call loses none.
func (r *dirReader) next(ctx context.Context, patient bool) (one listed, more bool, err error) {
	if !r.begun {
		r.begun = true
		r.n.m.prefetcher.listing(r.n)
	}
	for r.stream == nil && len(r.page) == 0 {
		switch end, ok := r.readTable(ctx); {
		case !ok:
			r.list()
		case end:
			return listed{}, false, nil
		}
	}
	if r.stream != nil {
		return r.receive(ctx, patient)
	}
	one, r.page = r.page[0], r.page[1:]
	return one, true, nil
}

// readTable takes the next page from the table. It reports whether that was possible.
func (r *dirReader) readTable(ctx context.Context) (end, ok bool) {
	m, asOf := r.n.m, r.n.m.trust.now()
	page, ok := m.names.Read(r.n.asDir(), &r.cursor, tablePage)
	if !ok || !m.believes(page.Date, m.listingTimeout()) {
		return false, false
	}
	if last := r.n.lastEntry(); last != nil && !pushed(last.Info) { // the table has taken its listing for being empty
		return false, false
	}
	entries, changed := make([]listed, len(page.Records)), []int(nil)
	for i, record := range page.Records {
		entries[i] = listed{Entry: record.Entry, asOf: asOf}
		if record.State == names.Present {
			continue
		}
		if _, last, left := r.n.knownChild(record.Info.Name); left > 0 && m.trust.confirmed(last.Asked) {
			entries[i].Entry = *last
		} else {
			changed = append(changed, i)
		}
	}
	r.asked += len(changed)
	if r.asked > lookupsPerReading+page.Names/namesPerLookup {
		return false, false
	}
	for _, i := range changed {
		e, _, err := r.n.askName(ctx, entries[i].Info.Name)
		if err != nil && errnoOf(err) != syscall.ENOENT {
			return false, false // the listing reports it
		}
		entries[i] = listed{e, e.Asked, err}
	}
	r.page = entries[:0]
	for _, one := range entries {
		if one.err == nil && validName(one.Info.Name) {
			r.page = append(r.page, one)
		}
	}
	return len(entries) == 0, true
}

// list has the masters list the directory. Its goroutine runs a little ahead, and ends with close, the last entry or an error.
func (r *dirReader) list() {
	ctx, stop := context.WithCancel(r.n.m.serving)
	stream := make(chan listed, 128)
	r.page, r.stream, r.stop = nil, stream, stop
	r.n.m.stats.lists.Add(1)
	go func() {
		defer close(stream)
		r.n.list(wire.AskNamesOnly(ctx), func(one listed) bool {
			select {
			case stream <- one:
				return true
			case <-ctx.Done():
				return false
			}
		})
	}()
}

func (r *dirReader) receive(ctx context.Context, patient bool) (one listed, more bool, err error) {
	if r.err != nil {
		return listed{}, false, r.err
	}
	select {
	case one, more = <-r.stream:
	default:
		var gap <-chan time.Time
		if !patient {
			gap = time.After(pageGap)
		}
		select {
		case one, more = <-r.stream:
		case <-gap:
			return listed{}, false, nil
		case <-ctx.Done():
			return listed{}, false, ctx.Err()
		}
	}
	if !more && r.n.m.serving.Err() != nil { // the listing may have been cut short
		one.err = syscall.ESTALE
	}
	r.err = one.err
	return one, more && one.err == nil, one.err
}

// close ends the reading. r may be nil.
func (r *dirReader) close() {
	if r != nil && r.stop != nil {
		r.stop()
	}
}

// placesAt is where the journal of places is in the shared memory.
const placesAt = ringAt + ringSize

// dirPlaces is the mount's journal of places. What earlier processes have left in it stays while one of their directories is open, so the
// shared memory counts open directories. If a process dies in between, the count is too high, which only keeps the journal.
type dirPlaces struct {
	*names.TrailJournal
	m         *Mounted
	process   uint64       // the first number that this process has given to handles
	inherited atomic.Int64 // open directories of earlier processes
}

func newDirPlaces(m *Mounted, process uint32) *dirPlaces {
	p := &dirPlaces{m: m, process: uint64(process)}
	p.TrailJournal = names.OpenTrail(m.nodes.file, placesAt, m.opts.Memory/placesShare, p)
	p.inherited.Store(m.kept.openDirs.Load())
	if p.inherited.Load() == 0 {
		p.Disown()
	}
	return p
}

// opened counts a directory that is opened with [handleCounted].
func (p *dirPlaces) opened() { p.m.kept.openDirs.Add(1) }

// released is called at most once for a handle of any process.
func (p *dirPlaces) released(handle uint64) {
	if handle&handleCounted == 0 {
		return
	}
	p.m.kept.openDirs.Add(-1)
	if handle>>handleProcess < p.process && p.inherited.Add(-1) == 0 {
		p.Disown()
	}
}

// Needed implements [names.TrailUsers].
func (p *dirPlaces) Needed(dir uint64) bool {
	v := p.m.view()
	return v.handles.hasDir(node{v, dir}) || v.listings.mayShow(dir, v.nameTimeout())
}

// Lost implements [names.TrailUsers].
func (p *dirPlaces) Lost(dirs map[uint64]bool) { p.m.view().listings.forgotten(dirs) }

package fuse

import (
	"context"
	"errors"
	"iter"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/client"
	"goosefs/internal/listing"
	"goosefs/internal/namesonly"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// dirHandle is an open directory.
//
// An offset is the number of entries before, beginning with "." and "..". The kernel reads on where it was, or goes back a little: it
// may not have taken all of the last answer. After rewinddir and seekdir the directory is listed anew, and skipped up to there.
type dirHandle struct {
	n     node
	fills bool // the kernel may keep the names it reads here

	mu      sync.Mutex
	first   uint64            // offset of the first of recent
	recent  []client.Info     // entries from the last answer on
	asked   moment            // when the listing was asked for
	learned time.Time         // when it began to come
	known   *encodedDirReader // the listing, if it is in the directory cache; else
	list    chan listed       // it comes from here; nil: not begun
	stop    func()            // ends the listing
	err     error             // what it failed with
}

type listed struct {
	info client.Info
	err  error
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
	out.OpenFlags = h.n.beginListing()
	h.fills = out.OpenFlags != 0
	out.Fh = s.m.handles.addDir(h)
	return gofuse.OK
}

// ReadDir lists names.
func (s *fileSystem) ReadDir(cancel <-chan struct{}, in *gofuse.ReadIn, out *gofuse.DirEntryList) gofuse.Status {
	return s.readDir(cancel, in, func(_ *dirHandle, _ *client.Info, e gofuse.DirEntry) bool { return out.AddDirEntry(e) })
}

// ReadDirPlus lists names and attributes, so that ls -l needs no more.
func (s *fileSystem) ReadDirPlus(cancel <-chan struct{}, in *gofuse.ReadIn, out *gofuse.DirEntryList) gofuse.Status {
	return s.readDir(cancel, in, func(h *dirHandle, info *client.Info, e gofuse.DirEntry) bool {
		entry := out.AddDirLookupEntry(e)
		if entry == nil {
			return false
		}
		if e.Off > dots && !namesonly.Placeholder(info.ID) {
			h.n.tell(*info, info.Name, h.asked, h.learned, entry)
		}
		return true
	})
}

// readDir gives entries from an offset on to add, until there is no more room.
func (s *fileSystem) readDir(cancel <-chan struct{}, in *gofuse.ReadIn, add func(*dirHandle, *client.Info, gofuse.DirEntry) bool) gofuse.Status {
	h := s.m.handles.dir(in.Fh, func() *dirHandle { return &dirHandle{n: node{s.m, in.NodeId}} })
	h.mu.Lock()
	defer h.mu.Unlock()
	ctx, stop := s.m.request(cancel, &in.InHeader)
	defer stop()
	off := in.Offset
	if err := h.seek(ctx, off); err != nil {
		return status(s.m.failed("list", h.n.path(), err))
	}
	for ; ; off++ {
		if off > max(in.Offset, dots) && !h.ready(off) { // a buffer may have room for many pages
			return gofuse.OK
		}
		info, err := h.entry(ctx, off)
		switch {
		case err != nil && off > in.Offset:
			return gofuse.OK // it is asked for again
		case err != nil:
			return status(s.m.failed("list", h.n.path(), err))
		case info == nil:
			return gofuse.OK
		}
		e := gofuse.DirEntry{Name: info.Name, Mode: typeOf(*info), Ino: inoOf(*info), Off: off + 1}
		if off < dots {
			e.Ino = uint64(info.ID)
		} else if namesonly.Placeholder(info.ID) {
			h.n.m.listings.forgotten(map[uint64]bool{h.n.id: true})
			if e.Ino = gofuse.FUSE_UNKNOWN_INO; info.ID == namesonly.Untyped {
				e.Mode = 0
			}
		}
		if !add(h, info, e) {
			return gofuse.OK
		}
	}
}

// pageGap is how long an answer that has entries waits for more. A longer pause is the wait for a page of the source.
const pageGap = 20 * time.Millisecond

// ready reports whether the entry at an offset, or the end, comes within pageGap.
func (h *dirHandle) ready(off uint64) bool {
	if off-h.first < uint64(len(h.recent)) || h.list == nil || h.err != nil || len(h.list) > 0 {
		return true
	}
	gap := time.NewTimer(pageGap)
	defer gap.Stop()
	select {
	case one, more := <-h.list:
		if h.err = one.err; more && one.err == nil {
			h.recent = append(h.recent, one.info)
		}
		return true
	case <-gap.C:
		return false
	}
}

// seek goes to an offset, and forgets the entries before it.
func (h *dirHandle) seek(ctx context.Context, off uint64) error {
	if off < h.first {
		h.reset()
	}
	for h.first+uint64(len(h.recent)) < off {
		h.first, h.recent = h.first+uint64(len(h.recent)), h.recent[:0]
		if info, err := h.entry(ctx, h.first); info == nil {
			return err
		}
	}
	h.recent = h.recent[:copy(h.recent, h.recent[off-h.first:])]
	h.first = off
	return nil
}

// entry gives the entry at an offset that is not before the first one, or nil at the end.
func (h *dirHandle) entry(ctx context.Context, off uint64) (*client.Info, error) {
	if i := off - h.first; i < uint64(len(h.recent)) {
		return &h.recent[i], nil
	}
	if off < dots {
		h.recent = append(h.recent, h.dot(off))
	} else if info, more, err := h.next(ctx); err != nil || !more {
		return nil, err
	} else {
		h.recent = append(h.recent, info)
	}
	return &h.recent[len(h.recent)-1], nil
}

// dot gives "." or "..".
func (h *dirHandle) dot(off uint64) client.Info {
	if parent := h.n.m.nodes.parent(h.n.id); off == 1 && parent != 0 {
		return client.Info{Name: "..", Dir: true, ID: int64(h.n.m.inodes.number(parent))}
	}
	return client.Info{Name: []string{".", ".."}[off], Dir: true, ID: int64(h.n.ino())}
}

// ReleaseDir closes a directory.
func (s *fileSystem) ReleaseDir(in *gofuse.ReleaseIn) {
	if h := s.m.handles.dirs.drop(in.Fh); h != nil {
		h.close()
	}
}

func (h *dirHandle) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reset()
	if h.fills {
		h.n.endListing()
	}
}

// reset begins again.
func (h *dirHandle) reset() {
	if h.stop != nil {
		h.stop()
	}
	h.first, h.recent, h.known, h.list, h.stop, h.err = 0, nil, nil, nil, nil, nil
}

// next takes an entry from the listing, and begins it if need be. An interrupted call loses none.
func (h *dirHandle) next(ctx context.Context) (info client.Info, more bool, err error) {
	if h.err != nil {
		return client.Info{}, false, h.err
	}
	if h.list == nil && h.known == nil {
		h.begin()
	}
	if h.known != nil {
		info, more = h.known.next()
	} else if info, more, err = h.receive(ctx); err != nil {
		return client.Info{}, false, err
	}
	return info, more, nil
}

func (h *dirHandle) receive(ctx context.Context) (info client.Info, more bool, err error) {
	var one listed
	select {
	case one, more = <-h.list:
	default:
		select {
		case one, more = <-h.list:
		case <-ctx.Done():
			return client.Info{}, false, ctx.Err()
		}
	}
	if !more && h.n.m.serving.Err() != nil { // the listing may have been cut short
		one.err = syscall.ESTALE
	}
	h.err = one.err
	return one.info, more, one.err
}

// begin takes the listing from the directory cache. Else it lists the directory on a goroutine of its own, which runs a little
// ahead and ends with stop, the end or the first error.
func (h *dirHandle) begin() {
	m := h.n.m
	m.prefetcher.listing(h.n)
	if e := h.n.cachedListing(); e != nil {
		h.asked, h.learned, h.known = e.asked, e.learned, e.list.read()
		return
	}
	m.stats.lists.Add(1)
	ctx, cancel := context.WithCancel(m.serving)
	h.asked, h.learned, h.stop = m.trust.now(), time.Now(), cancel
	list := make(chan listed, 128)
	h.list = list
	go func() {
		defer close(list)
		h.n.list(namesonly.Ask(ctx), func(one listed) bool {
			select {
			case list <- one:
				return true
			case <-ctx.Done():
				return false
			}
		})
	}()
}

// list tells each entry of directory n, or the error that ends the listing, until each returns false.
func (n node) list(ctx context.Context, each func(listed) bool) {
	var cursor listing.Cursor // it may be moved while it is listed
	err := n.byPath(ctx, func(ctx context.Context, at string) (failed error) {
		n.m.listAndCache(ctx, at, n.ino(), func(info client.Info, err error) bool {
			if failed = err; err != nil || !cursor.Admit(info.Name) {
				return err == nil
			}
			return each(listed{info: info})
		})
		return failed
	})
	if err == syscall.ESTALE && n.m.follows() && n.path() == "" {
		err = syscall.ENOENT // as of any directory that has been removed while it is open
	}
	if err != nil {
		each(listed{err: err})
	}
}

// listAndCache lists a directory, and puts the listing into the directory cache if it comes whole. Each entry is told, or the error
// that ends the listing, until each returns false.
func (m *view) listAndCache(ctx context.Context, at string, ino uint64, each func(client.Info, error) bool) {
	entry, asked, learned := m.dirs.begin(at, ino), m.trust.now(), time.Now()
	defer m.dirs.abandon(entry)
	usual := true
	for info, err := range m.entries(ctx, at) {
		if err == nil && info.Path == at && !info.Dir {
			err = syscall.ESTALE // it became a file
		}
		if err == nil && !validName(info.Name) {
			m.log.Warn("hiding an entry that has an invalid name", "path", info.Path)
			continue
		}
		if !each(info, err) || err != nil {
			return
		}
		if usual = usual && !namesonly.Placeholder(info.ID) && entry.list.bytes < m.dirs.most/2 && entry.list.add(info) == nil; !usual {
			entry.list = encodedDir{path: at}
		}
	}
	entry.list.trim()
	if usual && m.trust.confirmed(asked) && ctx.Err() == nil {
		m.dirs.commit(entry, asked, learned)
	}
}

// cacheListing lists a directory for the directory cache, unless it has more than a few entries.
func (n node) cacheListing() {
	if at := n.path(); at != "" {
		n.m.listUpTo(n.m.serving, at, n.ino(), 64)
	}
}

// listUpTo caches the listing of a directory, unless it has more than most entries.
func (m *view) listUpTo(ctx context.Context, at string, ino uint64, most int) {
	m.stats.lists.Add(1)
	m.listAndCache(ctx, at, ino, func(client.Info, error) bool {
		most--
		return most >= 0
	})
}

// listTries is how often a listing is begun that breaks because the directory changed.
const listTries = 4

// entries lists a directory in pages. A listing that breaks because the directory has changed goes on behind the last name: readdir
// promises nothing about names that come or go meanwhile.
func (m *view) entries(ctx context.Context, at string) iter.Seq2[client.Info, error] {
	return func(yield func(client.Info, error) bool) {
		var cursor listing.Cursor
		for try := 1; ; try++ {
			changed := false
			for info, err := range m.tree.List(listing.InPages(ctx), at, client.StatOptions{}) {
				if changed = errors.Is(err, syscall.EAGAIN) && try < listTries; changed {
					break
				}
				if (err != nil || cursor.Admit(info.Name)) && !yield(info, err) {
					return
				}
			}
			if !changed {
				return
			}
		}
	}
}

// validName says if a name can be shown. For one that cannot the kernel would fail the whole listing.
func validName(name string) bool {
	return name != "" && name != "." && name != ".." && len(name) <= nameMax && !strings.ContainsAny(name, "/\x00")
}

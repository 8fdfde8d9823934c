package fuse

import (
	"context"
	"errors"
	"iter"
	"maps"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/ufs"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// list calls each with the entries of directory n, or with the error that ends the listing, until it returns false. If the directory is
// moved meanwhile, they begin again.
func (n dirNode) list(ctx context.Context, each func(listed) bool) {
	err := n.byPath(ctx, func(ctx context.Context, at string) error {
		return n.m.list(ctx, names.Dir{Path: at, Number: n.ino()}, names.Listed, each)
	})
	if err == syscall.ESTALE && n.path() == "" {
		err = syscall.ENOENT // as of any directory that has been removed while it is open
	}
	if err != nil {
		each(listed{err: err})
	}
}

// list has the masters list a directory, until each returns false. The table keeps a listing that comes whole, and has at least a level.
func (m *view) list(ctx context.Context, dir names.Dir, least names.Level, each func(listed) bool) error {
	date := names.Date{Asked: m.trust.now(), Learned: time.Now()}
	all := m.names.List(dir.Path, date)
	defer all.End()
	ctx, request := wire.AskGrant(ctx)
	if least == names.Complete {
		ctx = wire.RequireGrant(ctx)
	}
	for info, err := range m.entries(ctx, dir.Path) {
		switch {
		case err != nil:
			return err
		case info.Path == dir.Path && !info.Dir:
			return syscall.ESTALE // it became a file
		case !validName(info.Name):
			m.log.Warn("hiding an entry that has an invalid name", "path", info.Path)
		case !each(listed{Entry: names.Entry{Info: info, Date: date}, asOf: date.Asked}):
			return nil
		default:
			all.Add(info)
		}
	}
	if level := levelOf(request); level >= least && m.trust.confirmed(date.Asked) && ctx.Err() == nil {
		all.Keep(dir.Number, level)
	}
	return nil
}

// levelOf returns how much the masters' answer lets the table know of a directory.
func levelOf(request *wire.GrantRequest) names.Level {
	switch {
	case !request.Granted():
		return names.Listed
	case request.Plain():
		return names.Exclusive
	}
	return names.Complete
}

// listUpTo is list for the table alone. It gives up at more than so many entries.
func (m *view) listUpTo(ctx context.Context, dir names.Dir, least names.Level, most int) {
	if dir.Path == "" {
		return
	}
	m.stats.lists.Add(1)
	_ = m.list(ctx, dir, least, func(listed) bool { // whoever needs the names asks again, and hears of the error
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
		var cursor ufs.Cursor
		for try := 1; ; try++ {
			changed := false
			for info, err := range m.tree.List(ufs.InPages(ctx), at, client.StatOptions{}) {
				changed = errors.Is(err, syscall.EAGAIN) && try < listTries
				if changed {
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

// validName reports whether a name can be shown. For one that cannot, the kernel would fail the whole listing.
func validName(name string) bool {
	return name != "" && name != "." && name != ".." && len(name) <= nameMax && !strings.ContainsAny(name, "/\x00")
}

// kernelListing is what a directory knows of the names that the kernel keeps of it. The kernel keeps what it reads through
// handles opened with FOPEN_CACHE_DIR, until the directory is opened without FOPEN_KEEP_CACHE; and it may mix what it reads through
// several at once. So the age of what it keeps is that of the oldest of them.
type kernelListing struct {
	asked   moment    // the moment of the oldest; meaningless unless began is set
	began   time.Time // when that was; zero: what the kernel keeps is not to be shown
	filling int       // open handles that the kernel keeps names from
	partly  bool      // it lacks a new name, or the kernel was asked to forget nodes of some: it would ask for each of them
}

// kernelListings has those of directories that were listed lately.
type kernelListings struct {
	mu    sync.Mutex
	nodes map[uint64]*kernelListing
}

const kernelListingsMax = 10_000

// ofLocked gives that of a directory. The kernel is told to drop what it has of one that is new here.
func (k *kernelListings) ofLocked(dir uint64) *kernelListing {
	l := k.nodes[dir]
	if l != nil {
		return l
	}
	if len(k.nodes) >= kernelListingsMax {
		maps.DeleteFunc(k.nodes, func(_ uint64, l *kernelListing) bool { return l.filling == 0 })
	}
	l = &kernelListing{}
	setKey(&k.nodes, dir, l)
	return l
}

// usable says if names of that age may be shown again: nothing was pushed about the directory since, and they were
// read so recently that the attributes which came with them still live. (Else one listing is cheaper than to ask for
// the attributes of each.)
func (l kernelListing) usable(confirmed bool, age, attrTimeout time.Duration) bool {
	return l.began.IsZero() || confirmed && age < attrTimeout/2
}

// beginListing says, in the flags of an answer to OPENDIR, if the kernel may keep the names read through a handle that is about to be
// opened, and show those that it has. [kernelListings.end] must follow if so, when the handle is closed.
func (n dirNode) beginListing() (flags uint32) {
	now, last, forgotten := n.m.trust.now(), n.last(), n.m.pushes.of(n.id).entries()
	n.m.listings.mu.Lock()
	defer n.m.listings.mu.Unlock()
	l := n.m.listings.ofLocked(n.id)
	confirmed := !l.partly && l.asked >= forgotten && n.m.trust.confirmed(l.asked)
	if !n.m.trust.confirmed(now) || last == nil || !pushed(last.Info) || !l.usable(confirmed, time.Since(l.began), n.m.nameTimeout()) {
		// The kernel drops what it keeps, as it is told now, but not what may still come from other handles.
		if l.filling == 0 {
			*l = kernelListing{}
		}
		return 0
	}
	l.filling++
	if l.began.IsZero() {
		l.asked, l.began = now, time.Now()
		return gofuse.FOPEN_CACHE_DIR
	}
	return gofuse.FOPEN_CACHE_DIR | gofuse.FOPEN_KEEP_CACHE
}

// forgotten notes that the kernel is asked to forget nodes in these directories, or that they have new names.
func (k *kernelListings) forgotten(dirs map[uint64]bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for dir := range dirs {
		if l := k.nodes[dir]; l != nil {
			l.partly = true
		}
	}
}

// mayShow reports whether the next open of a directory may be served from what the kernel keeps.
func (k *kernelListings) mayShow(dir uint64, attrTimeout time.Duration) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	l := k.nodes[dir]
	return l != nil && !l.began.IsZero() && l.usable(!l.partly, time.Since(l.began), attrTimeout)
}

// listingsDiffer reports whether several open handles use the kernel's cache of a directory that has changed since the first.
func (n dirNode) listingsDiffer() bool {
	changed := n.m.pushes.of(n.id).entries()
	n.m.listings.mu.Lock()
	defer n.m.listings.mu.Unlock()
	l := n.m.listings.nodes[n.id]
	return l != nil && l.filling > 1 && (l.partly || l.asked < changed || !n.m.trust.confirmed(l.asked))
}

// end notes that a handle is closed from which the kernel has kept names.
func (k *kernelListings) end(dir uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if l := k.nodes[dir]; l != nil {
		l.filling--
	}
}

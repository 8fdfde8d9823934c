package fuse

import (
	"maps"
	"sync"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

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
// opened, and show those that it has. endListing must follow if so, when the handle is closed.
func (n node) beginListing() (flags uint32) {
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
func (n node) listingsDiffer() bool {
	changed := n.m.pushes.of(n.id).entries()
	n.m.listings.mu.Lock()
	defer n.m.listings.mu.Unlock()
	l := n.m.listings.nodes[n.id]
	return l != nil && l.filling > 1 && (l.partly || l.asked < changed || !n.m.trust.confirmed(l.asked))
}

func (n node) endListing() {
	n.m.listings.mu.Lock()
	defer n.m.listings.mu.Unlock()
	if l := n.m.listings.nodes[n.id]; l != nil {
		l.filling--
	}
}

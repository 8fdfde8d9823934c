package fuse

import (
	"container/list"
	"path"
	"strings"
	"sync"
	"time"
)

// dirCache has the listings that were read lately, by path: when the kernel has forgotten a directory, and asks again, no
// master is. It holds only what the stream of invalidations watches over; what was pushed is dropped before anything else
// learns of the push, so a listing that is found here is as good as one asked for now.
type dirCache struct {
	most int64 // bytes
	mu   struct {
		sync.Mutex
		top    cacheNode
		recent list.List // of *entry, the one used last in front
		bytes  int64
	}
}

// cacheNode is a directory in the directory cache, or above one: a push about a directory is one about all below it.
type cacheNode struct {
	entry *cachedDir
	below map[string]*cacheNode
}

// cachedDir is a listing that is complete, or still being read.
type cachedDir struct {
	list    encodedDir
	ino     uint64    // of the directory: another one may have its path
	asked   moment    // when it was asked for
	learned time.Time // when it began to come; zero: it is not complete
	at      *cacheNode
	place   *list.Element // in order, when complete
	size    int64
}

// find gives the listing of a directory.
func (c *dirCache) find(at string, ino uint64) *cachedDir {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.walkLocked(at, false)
	if m == nil || m.entry == nil || m.entry.learned.IsZero() || m.entry.ino != ino {
		return nil
	}
	c.mu.recent.MoveToFront(m.entry.place)
	return m.entry
}

// cachedListing is what the directory cache has of a directory, if it may be believed.
// The kernel is told only what has half of its time left.
func (n node) cachedListing() *cachedDir { return n.listingWithin(n.m.nameTimeout() / 2) }

// listingWithin is the confirmed listing of a directory, if it is younger than an age.
func (n node) listingWithin(age time.Duration) *cachedDir {
	e := n.lastListing()
	if e == nil || !n.m.trust.confirmed(e.asked) || time.Since(e.learned) >= age {
		return nil
	}
	return e
}

// lastListing is what the directory cache has of a directory, however old.
func (n node) lastListing() *cachedDir {
	at := n.path()
	if at == "" {
		return nil
	}
	return n.m.dirs.find(at, n.ino())
}

// begin is called before a listing is asked for. keep puts it here when all of it has come, unless a push was faster.
func (c *dirCache) begin(at string, ino uint64) *cachedDir {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.walkLocked(at, true)
	c.dropLocked(m)
	m.entry = &cachedDir{list: encodedDir{path: at}, ino: ino, at: m}
	return m.entry
}

// commit puts a complete listing here, if a push did not overtake it and there is room.
func (c *dirCache) commit(e *cachedDir, asked moment, learned time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	size := e.list.size()
	if e.at.entry != e || size > c.most/2 {
		c.abandonLocked(e)
		return false
	}
	e.asked, e.learned, e.size = asked, learned, size
	e.place = c.mu.recent.PushFront(e)
	c.mu.bytes += size
	for c.mu.bytes > c.most {
		c.forgetLocked(c.mu.recent.Back().Value.(*cachedDir).list.path)
	}
	return true
}

// abandon is for a listing that did not come whole.
func (c *dirCache) abandon(e *cachedDir) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.abandonLocked(e)
}

func (c *dirCache) abandonLocked(e *cachedDir) {
	if e.at.entry == e && e.place == nil {
		c.forgetLocked(e.list.path)
	}
}

// forget drops what a push speaks of: the listing that path is in and, if it is a directory, those of it and of all below.
func (c *dirCache) forget(at string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forgetBelowLocked(path.Clean("/" + at))
	c.forgetLocked(path.Dir(path.Clean("/" + at)))
}

// forgetListing drops the listing of a directory alone.
func (c *dirCache) forgetListing(dir string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forgetLocked(path.Clean("/" + dir))
}

// clear drops all.
func (c *dirCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forgetBelowLocked("/")
}

// forgetBelowLocked drops the listings of a directory and of all below.
func (c *dirCache) forgetBelowLocked(at string) {
	m := c.walkLocked(at, false)
	if m == nil {
		return
	}
	c.dropAllLocked(m)
	c.pruneLocked(at)
}

func (c *dirCache) dropAllLocked(m *cacheNode) {
	c.dropLocked(m)
	for _, child := range m.below {
		c.dropAllLocked(child)
	}
	m.below = nil
}

// forgetLocked drops one listing.
func (c *dirCache) forgetLocked(at string) {
	if m := c.walkLocked(at, false); m != nil {
		c.dropLocked(m)
		c.pruneLocked(at)
	}
}

func (c *dirCache) dropLocked(m *cacheNode) {
	if e := m.entry; e != nil && e.place != nil {
		c.mu.recent.Remove(e.place)
		c.mu.bytes -= e.size
	}
	m.entry = nil
}

// pruneLocked takes away the branches on the way to a path that hold nothing any more.
func (c *dirCache) pruneLocked(at string) {
	for at != "/" {
		m := c.walkLocked(at, false)
		if m != nil && (m.entry != nil || len(m.below) > 0) {
			return
		}
		above := path.Dir(at)
		if up := c.walkLocked(above, false); up != nil {
			delete(up.below, path.Base(at))
		}
		at = above
	}
}

// walkLocked finds the branch of a path, or makes it.
func (c *dirCache) walkLocked(at string, create bool) *cacheNode {
	m := &c.mu.top
	if at == "/" {
		return m
	}
	for part := range strings.SplitSeq(at[1:], "/") {
		next := m.below[part]
		if next == nil {
			if !create {
				return nil
			}
			next = &cacheNode{}
			setKey(&m.below, part, next)
		}
		m = next
	}
	return m
}

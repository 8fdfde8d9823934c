package metasync

import (
	"slices"
	"strings"
	"sync"
	"time"

	"goosefs/internal/listing"
	"goosefs/roles/master/internal/diff"
	"goosefs/ufs"
)

const (
	mostNames       = 2 << 20 // in the cache, and in one list
	describedAtOnce = 32      // files whose attributes a load reads in the time of one lookup
)

// nameList is the listing of an unloaded directory, or the last part of one that is under way. In the cache only lookups changes.
type nameList struct {
	began  time.Time
	record uint64 // the last one of the write-back log then; a later one may have changed the directory
	start  string // the listing has begun after it

	mu      sync.Mutex
	cursor  listing.Cursor
	after   string // it lacks the names up to this one
	names   []Name // sorted
	lookups int
}

func (n *nameList) fresh(max MaxAge, record uint64) bool {
	age := namesFor
	if max >= 0 {
		age = min(age, max)
	}
	return n.record >= record && !n.began.Before(age.since(time.Now()))
}

// add takes the next page, and returns the highest name. It fails with [diff.ErrOrder].
func (n *nameList) add(page []ufs.Info) (highest string, err error) {
	slices.SortFunc(page, func(a, b ufs.Info) int { return strings.Compare(a.Name, b.Name) })
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, info := range page {
		if info.Omitted != nil || info.Name == n.start {
			continue
		}
		if !n.cursor.Admit(info.Name) {
			return "", diff.ErrOrder
		}
		at, _ := n.findLocked(info.Name)
		n.names = slices.Insert(n.names, at, Name{strings.Clone(info.Name), info.Dir, !info.Dir && info.Size > 0 && info.Size <= longestLink})
	}
	if half := len(n.names) / 2; len(n.names) > mostNames {
		n.after, n.names = n.names[half-1].Name, slices.Delete(n.names, 0, half)
	}
	return n.cursor.Highest(), nil
}

func (n *nameList) findLocked(name string) (at int, found bool) {
	return slices.BinarySearchFunc(n.names, name, func(e Name, name string) int { return strings.Compare(e.Name, name) })
}

// has reports whether the list reaches back to a name.
func (n *nameList) has(after string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.after <= after
}

func (n *nameList) whole() bool { return n.has("") }

// contains reports whether the list has a name. n may be nil.
func (n *nameList) contains(name string) bool {
	if n == nil {
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	_, found := n.findLocked(name)
	return found
}

// next moves a cursor past at most so many names, and returns them. more says that the list has others.
func (n *nameList) next(c *listing.Cursor, most int) (names []Name, more bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, late := range c.Late() {
		if at, found := n.findLocked(late); found {
			names = append(names, n.names[at])
		}
	}
	from, _ := n.findLocked(c.Highest() + "\x00")
	rest := n.names[from:]
	names = append(names, rest[:min(most, len(rest))]...)
	for _, name := range names {
		c.Admit(name.Name)
	}
	return names, len(rest) > most
}

// countLookup counts the lookup of a name, and reports whether it is the one that makes a load worthwhile. n may be nil.
func (n *nameList) countLookup(name string) bool {
	if n == nil {
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if i, found := n.findLocked(name); !found || n.names[i].Dir {
		return false
	}
	n.lookups++
	return n.lookups == len(n.names)/describedAtOnce+1
}

// nameCache has such listings by the ids of their directories. It evicts at random. The zero value is empty.
type nameCache struct {
	mu    sync.Mutex
	lists map[int64]*nameList
	names int
}

func (c *nameCache) get(dir int64) *nameList {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lists[dir]
}

func (c *nameCache) put(dir int64, list *nameList) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lists == nil {
		c.lists = map[int64]*nameList{}
	}
	c.dropLocked(dir)
	c.names += len(list.names)
	for other := range c.lists {
		if c.names <= mostNames {
			break
		}
		c.dropLocked(other)
	}
	c.lists[dir] = list
}

func (c *nameCache) drop(dir int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropLocked(dir)
}

func (c *nameCache) dropLocked(dir int64) {
	if old := c.lists[dir]; old != nil {
		c.names -= len(old.names)
		delete(c.lists, dir)
	}
}

package metasync

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/roles/master/diff"
	"goosefs/ufs"
)

const (
	fewestNames = 4 * listPage // that a list is cut to. The reader who drives its load is not that far behind
	nameBytes   = 40           // besides the text
	listBytes   = 256          // besides the names

	describedAtOnce = 32 // files whose attributes a load reads in the time of one lookup
)

// nameList is the listing of an unloaded directory, or the last part of one that is under way. In the cache only lookups changes.
// A list never loses a name, so a reader may go on using one that its load has replaced.
type nameList struct {
	began  time.Time
	record uint64 // the last one of the write-back log then; a later one may have changed the directory
	start  string // the listing has begun after it
	after  string // it lacks the names up to this one
	cached atomic.Bool
	status int64 // the directory's status time when the list entered the cache

	mu      sync.Mutex
	cursor  ufs.Cursor
	names   []Name // sorted
	bytes   int    // of the names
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
		n.bytes += nameBytes + len(info.Name)
	}
	return n.cursor.Highest(), nil
}

// size estimates the list's bytes.
func (n *nameList) size() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return listBytes + n.bytes
}

// divisible reports whether half of the list would be enough for its load. n may be nil.
func (n *nameList) divisible() bool {
	if n == nil {
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.names) >= 2*fewestNames
}

// newerHalf returns a list that takes the further pages in place of n. Of the older half it has those names that may have come late.
func (n *nameList) newerHalf() *nameList {
	n.mu.Lock()
	defer n.mu.Unlock()
	half := len(n.names) / 2
	rest := &nameList{began: n.began, record: n.record, start: n.start, after: n.names[half-1].Name, cursor: n.cursor}
	rest.names = make([]Name, 0, half+listPage)
	for i, name := range n.names {
		if i >= half || strings.HasPrefix(rest.after, name.Name) {
			rest.names = append(rest.names, name)
			rest.bytes += nameBytes + len(name.Name)
		}
	}
	return rest
}

func (n *nameList) findLocked(name string) (at int, found bool) {
	return slices.BinarySearchFunc(n.names, name, func(e Name, name string) int { return strings.Compare(e.Name, name) })
}

// has reports whether the list reaches back to a name.
func (n *nameList) has(after string) bool { return n.after <= after }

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

// sameNames compares two lists that have ended.
func (n *nameList) sameNames(other *nameList) bool {
	return slices.EqualFunc(n.names, other.names, func(a, b Name) bool { return a.Name == b.Name && a.Dir == b.Dir })
}

// next moves a cursor past at most so many names, and returns them. more says that the list has others.
func (n *nameList) next(c *ufs.Cursor, most int) (names []Name, more bool) {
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

// nameCache has such listings by the ids of their directories. [Syncer.makeRoom] keeps it within bounds. The zero value is empty.
type nameCache struct {
	mu    sync.Mutex
	lists map[int64]*nameList
	bytes int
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
	c.bytes += list.size()
	c.lists[dir] = list
	list.cached.Store(true)
}

// shrink evicts lists at random until the rest has at most so many bytes. It reports whether it has evicted any.
func (c *nameCache) shrink(most int) (evicted bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for dir := range c.lists {
		if c.bytes <= most {
			break
		}
		c.dropLocked(dir)
		evicted = true
	}
	return evicted
}

func (c *nameCache) drop(dir int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropLocked(dir)
}

func (c *nameCache) dropLocked(dir int64) {
	if old := c.lists[dir]; old != nil {
		c.bytes -= old.size()
		old.cached.Store(false)
		delete(c.lists, dir)
	}
}

package metasync

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/ufs"
)

const (
	mostNames       = 2 << 20 // in the cache, unless one directory has more
	describedAtOnce = 32      // files whose attributes a load reads in the time of one lookup
)

// nameList is the listing of an unloaded directory. In the cache only lookups changes.
type nameList struct {
	names   []Name
	began   time.Time
	record  uint64 // the last one of the write-back log then; a later one may have changed the directory
	lookups atomic.Int64
}

func (n *nameList) add(info ufs.Info) bool {
	if info.Omitted == nil {
		n.names = append(n.names, Name{strings.Clone(info.Name), info.Dir, !info.Dir && info.Size > 0 && info.Size <= longestLink})
	}
	return true
}

// countLookup counts the lookup of a name, and reports whether it is the one that makes a load worthwhile. n may be nil.
func (n *nameList) countLookup(name string) bool {
	if n == nil {
		return false
	}
	i, found := slices.BinarySearchFunc(n.names, name, func(e Name, name string) int { return strings.Compare(e.Name, name) })
	return found && !n.names[i].Dir && n.lookups.Add(1) == int64(len(n.names)/describedAtOnce+1)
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

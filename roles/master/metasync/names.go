package metasync

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
)

// Loading a directory whose files have attributes costs a request for each. A caller that wants only the names gets them from the bucket's
// listing instead, and the directory stays unloaded. So the namespace never has an inode whose attributes were skipped.

const (
	fewDescriptions = 8                   // so many requests are cheaper than a second listing, and lookups one by one
	namesFor        = MaxAge(time.Minute) // at most: neither events nor the refresh follow an unloaded directory
	longestLink     = 4095
)

// Name is an entry of a directory that is not loaded.
type Name struct {
	Name           string
	Dir, MayBeLink bool
}

// namesInstead decides at the first page of a load, with so many files to describe, whether it keeps only the names. It returns their list.
func (p *pass) namesInstead(ld *load, files int) (names *nameList) {
	possible := files > fewDescriptions && p.sorted && p.onlyInStore(p.root)
	ld.update(func(to *progress) {
		if to.names = nil; possible && files > ld.attributes {
			to.names = p.newNames(p.after)
		}
		names = to.names
	})
	return names
}

func (p *pass) newNames(after string) *nameList {
	names := &nameList{began: p.began, record: p.record, after: after, start: after}
	names.cursor.Admit(after)
	return names
}

// keepNames caches the whole list of a directory. If it differs from the last one, the directory gets a new time, unless it has got one since.
func (p *pass) keepNames(ctx context.Context, dir metastore.Resolution, names *nameList) error {
	now, _, err := p.store.Get(dir.Inode.ID)
	if last := p.names.get(dir.Inode.ID); err == nil && last != nil && last.status == now.StatusTime && !last.sameNames(names) {
		if err := p.LoadEntries(ctx, p.look, dir, metastore.LoadEntries{Header: p.header, OtherNames: true}); err != nil {
			return err
		}
		now, _, err = p.store.Get(dir.Inode.ID)
	}
	if err == nil { // or it has been removed
		names.status = now.StatusTime
		p.names.put(dir.Inode.ID, names)
	}
	return nil
}

// addsToNames reports whether one of some entries is neither in the namespace, nor in the last list of their directory's names.
func (l *Syncer) addsToNames(dir metastore.Resolution, entries []metastore.Entry) bool {
	last := l.names.get(dir.Inode.ID)
	return last != nil && slices.ContainsFunc(entries, func(e metastore.Entry) bool {
		if last.contains(e.Name) {
			return false
		}
		r, err := l.store.Resolve(metastore.ChildPath(dir.Path, e.Name))
		return err == nil && r.Inode == nil && !r.Pending
	})
}

// cachedNames returns the last list of the names of an unloaded directory, and whether it is no older than max.
func (l *Syncer) cachedNames(r metastore.Resolution, max MaxAge) (names *nameList, fresh bool) {
	if names = l.names.get(r.Inode.ID); names == nil || !l.onlyInStore(r) {
		return nil, false
	}
	return names, names.fresh(max, l.store.LastRecord())
}

// onlyInStore reports whether a directory is not loaded, and the store's listing of it lacks nothing that the namespace has.
func (l *Syncer) onlyInStore(r metastore.Resolution) bool {
	if r.Inode.ChildrenLoaded || r.Pending || l.store.LastTouching(r.Mount.ID, r.Rel) != 0 {
		return false
	}
	for n, err := range knownChildren(l.store, r.Inode.ID, "") {
		if err != nil || n.MountID != 0 || n.Persistence != metastore.Persisted || !n.Completed {
			return false
		}
	}
	return true
}

// loadIfWanted is called before a missing name is looked up. It loads a directory of which only the names were listed, once the lookups of
// its files have taken as long as that will. It reports whether it has.
func (l *Syncer) loadIfWanted(ctx context.Context, r metastore.Resolution, name string) bool {
	if r.Deepest.ChildrenLoaded || !l.names.get(r.Deepest.ID).countLookup(name) {
		return false
	}
	dir, err := l.store.Resolve(r.DeepestPath)
	if err == nil {
		_, err = l.List(ctx, dir, AnyAge)
	}
	return err == nil // or the lookup reports it
}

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

// add takes the next page, and returns the highest name. It fails with [errOrder].
func (n *nameList) add(page []ufs.Info) (highest string, err error) {
	slices.SortFunc(page, func(a, b ufs.Info) int { return strings.Compare(a.Name, b.Name) })
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, info := range page {
		if info.Omitted != nil || info.Name == n.start {
			continue
		}
		if !n.cursor.Admit(info.Name) {
			return "", errOrder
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

package metastore

import (
	"iter"
	"os"
	"strings"
	"sync"
)

// tree is the state during one read or one batch of commands. core.mu is held, shared, during a read; during a batch it is held,
// exclusively, by each command.
//
// It is built of layers. Each embeds the one before, and cannot call a later one, so a tree is one allocation:
//
//	[records]    keys and values; the tables, such as [listTable], give meaning to one or two spaces of them
//	[namespace]  reads inodes and paths
//	[editor]     changes inodes, and collects what a command has done
//	[logWriter]  appends to the write-back log, and merges its records
//	tree         decides whether a command may run: grants, held records, uploads
//
// Reads change nothing, whichever layers they use.
type tree struct{ logWriter }

// namespace finds inodes by their names, ids and numbers.
type namespace struct {
	records
	s       *Store
	reading bool // and not applying commands
}

// treeLocked is the tree of the present state. The caller must close it.
func (s *Store) treeLocked() (t tree) {
	t.s, t.records = s, records{db: &s.database, frozen: s.frozen}
	return t
}

// read runs fn on the state as it is.
func (s *Store) read(fn func(t *tree) error) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return os.ErrClosed
	}
	t := s.treeLocked()
	t.reading = true
	defer t.close()
	return fn(&t)
}

// peek is read for questions to which a closed store gives the empty answer.
func (s *Store) peek(fn func(t *tree)) {
	_ = s.read(func(t *tree) error {
		fn(t)
		return nil
	})
}

// amend changes the state outside of a command, between two batches.
func (s *Store) amend(fn func(t *tree)) {
	s.batch.Lock()
	defer s.batch.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.treeLocked()
	defer t.close()
	fn(&t)
}

// child returns the inode of a name in a directory, or nil. It is shared and not
// to be changed.
func (t *namespace) child(parent int64, name string) *Inode {
	if n := t.s.cache.get(parent, name); n != nil {
		return n
	}
	raw := t.get(entryKey(parent, name))
	if raw == nil {
		return t.sharedChild(parent, name)
	}
	n := decodeInode(parent, strings.Clone(name), raw, nil)
	t.s.cache.put(n)
	return n
}

func (t *namespace) root() *Inode { return t.child(trashID, "") }

// inode returns the inode of an id, or nil.
func (t *namespace) inode(id int64) *Inode {
	where := t.get(idKey(id))
	if where == nil {
		return t.sharedInode(id)
	}
	n := t.child(splitEntryKey(string(rune(entries)) + string(where)))
	if n == nil {
		panic(&Damage{What: "an id that leads to no entry"})
	}
	return n
}

// children goes through the children of a directory whose names are greater than
// after, by name. They are not cached.
func (t *namespace) children(dir int64, after string) iter.Seq[*Inode] {
	return func(yield func(*Inode) bool) {
		var last *Inode
		for name, raw := range t.entriesIn(dir, after) {
			last = decodeInode(dir, name, raw, last)
			if !yield(last) {
				return
			}
		}
	}
}

// appendChildren appends at most limit children to list, all if limit is 0.
func (t *namespace) appendChildren(list []Inode, dir int64, after string, limit int) []Inode {
	var last *Inode
	for name, raw := range t.entriesIn(dir, after) {
		list = append(list, Inode{})
		n := &list[len(list)-1]
		n.decode(dir, name, raw, last)
		last = n
		if limit--; limit == 0 {
			break
		}
	}
	return list
}

// page collects at most limit children.
func (t *namespace) page(dir int64, after string, limit int) []*Inode {
	var list []*Inode
	for n := range t.children(dir, after) {
		if list = append(list, n); len(list) == limit {
			break
		}
	}
	return list
}

// pathOf is the path of an inode; ok is false for one of a deleted tree.
func (t *namespace) pathOf(n *Inode) (p string, ok bool) {
	for n.ID != RootID {
		if nameless(n.ParentID) {
			return "", false
		}
		p = "/" + n.Name + p
		if n = t.inode(n.ParentID); n == nil {
			panic(&Damage{What: "an inode without parent at …" + p})
		}
	}
	return max(p, "/"), true
}

// cacheSize inodes at most are kept decoded: half of them those that were used
// last.
const cacheSize = 1 << 16

// inodeCache keeps decoded inodes by where they are, so that walking a path
// costs a map lookup for each known directory. Cached inodes are shared and never
// changed. It is filled under a shared lock of core.mu and told of changes under
// the exclusive one, so it cannot be stale.
type inodeCache struct {
	mu struct {
		sync.RWMutex
		// An inode of older that is used moves to recent; when that is full it
		// becomes older, and what was older is forgotten.
		recent, older map[place]*Inode
	}
}

type place struct {
	parent int64
	name   string
}

func (c *inodeCache) get(parent int64, name string) *Inode {
	at := place{parent, name}
	c.mu.RLock()
	n := c.mu.recent[at]
	old := (*Inode)(nil)
	if n == nil {
		old = c.mu.older[at]
	}
	c.mu.RUnlock()
	if old != nil {
		c.put(old)
		return old
	}
	return n
}

func (c *inodeCache) put(n *Inode) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.recent == nil || len(c.mu.recent) >= cacheSize/2 {
		c.mu.recent, c.mu.older = make(map[place]*Inode), c.mu.recent
	}
	c.mu.recent[place{n.ParentID, n.Name}] = n
}

func (c *inodeCache) drop(parent int64, name string) {
	at := place{parent, name}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.mu.recent, at)
	delete(c.mu.older, at)
}

func (c *inodeCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.recent, c.mu.older = nil, nil
}

package metastore

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"go.etcd.io/bbolt"
)

// unfinished are the files that a leader has to look after: those that are being written, and those that are to be brought
// into the under file system. They are what the inodes say, so they need no record of their own: the set is kept up by
// every change, and what the database held before is found by one walk through it, when first somebody asks.
type unfinished struct {
	files      map[int64]int64 // by id: the length of a small one
	smallBytes int64           // the sum of those
	walkedTo   string          // the last key that the walk has seen
	known      bool            // the walk is over

	// These are found in the same way.
	unstored, withheld idSet // the inodes that [Store.Unstored] and [Store.Withheld] look at
	cacheOnly          cacheOnlyFiles
}

type idSet map[int64]bool

func (s *idSet) account(id, sign int64) {
	switch {
	case sign < 0:
		delete(*s, id)
	case *s == nil:
		*s = idSet{id: true}
	default:
		(*s)[id] = true
	}
}

func (n *Inode) unfinished() bool {
	return !n.Dir && (!n.Completed || n.Persistence == ToBePersisted)
}

func (u *unfinished) account(n *Inode, sign int64) {
	if n.mayBeUnstored() {
		u.unstored.account(n.ID, sign)
	}
	if n.Withheld {
		u.withheld.account(n.ID, sign)
	}
	if n.cacheOnly() {
		u.cacheOnly.account(n, sign)
	}
	if !n.unfinished() {
		return
	}
	u.smallBytes -= u.files[n.ID]
	if sign < 0 {
		delete(u.files, n.ID)
		return
	}
	if u.files == nil {
		u.files = make(map[int64]int64)
	}
	u.files[n.ID] = 0
	if n.mayHaveContent() {
		u.files[n.ID] = n.Length
		u.smallBytes += n.Length
	}
}

// unfinishedPage is how many inodes are looked at while commands wait.
const unfinishedPage = 2000

// Unfinished lists the ids of the files that are not complete or are ToBePersisted, in rising order, those of deleted
// trees that wait to be reaped among them. It does not change while it is made only if no command is applied.
func (s *Store) Unfinished(ctx context.Context) ([]int64, error) {
	if err := s.findUnfinished(ctx, func(st *state) bool { return st.unpersisted == 0 }); err != nil {
		return nil, err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Sorted(maps.Keys(s.mu.unfinished.files)), nil
}

// findUnfinished walks through the database, unless that has been done, or none says of the state that it would find nothing. All callers
// take turns at one walk.
func (s *Store) findUnfinished(ctx context.Context, none func(*state) bool) error {
	for {
		s.mu.RLock()
		known := s.mu.unfinished.known || none(&s.mu.state)
		s.mu.RUnlock()
		if known {
			return nil
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := s.walkPage(); err != nil {
			return err
		}
	}
}

// walkedPage is what the walk has found in some inodes of a database.
type walkedPage struct {
	db      *bbolt.DB
	files   []int64
	lastKey string
	final   bool
}

// walkPage looks at the next inodes.
func (s *Store) walkPage() error {
	s.walking.Lock()
	defer s.walking.Unlock()
	var page walkedPage
	err := s.read(func(t *tree) error {
		page.db, page.lastKey = t.s.mu.db, cmp.Or(t.s.mu.unfinished.walkedTo, string(rune(entries)))
		looked := 0
		for key, raw := range t.scan(string(rune(entries)), page.lastKey) {
			parent, name := splitEntryKey(key)
			if n := decodeInode(parent, name, raw, nil); n.unfinished() || n.mayBeUnstored() || n.cacheOnly() {
				page.files = append(page.files, n.ID)
			}
			page.lastKey = key
			if looked++; looked == unfinishedPage {
				break
			}
		}
		page.final = looked < unfinishedPage
		return nil
	})
	if err == nil {
		s.learn(page)
	}
	return err
}

// learn takes in the files of a page, if they still are unfinished. It does nothing if the store has another database by now.
func (s *Store) learn(page walkedPage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.db != page.db || s.mu.closed {
		return
	}
	t, u := s.treeLocked(), &s.mu.unfinished
	defer t.close()
	for _, id := range page.files {
		if n := t.inode(id); n != nil {
			u.account(n, 1)
		}
	}
	u.walkedTo, u.known = page.lastKey, u.known || page.final
}

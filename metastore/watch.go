package metastore

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"go.etcd.io/bbolt"
)

// watch notes which children of a directory change while somebody lists it.
// Commands add to it; the one who lists takes away. core.mu orders the two.
type watch struct {
	dir     int64
	changed map[string]struct{} // by name: came, went, or is another record
	// replaced: the whole state is another one. What changed is not noted.
	replaced bool
}

// watches are those under way, by directory. Mostly there is none.
type watches map[int64][]*watch

// note is told of every record that is written.
func (w watches) note(key string) {
	if len(w) > 0 {
		w.noteEntry(key)
	}
}

func (w watches) noteEntry(key string) {
	if space(key[0]) != entries {
		return
	}
	dir, name := splitEntryKey(key)
	for _, one := range w[dir] {
		one.changed[name] = struct{}{}
	}
}

// replace notes that the state was replaced.
func (w watches) replace() {
	for _, list := range w {
		for _, one := range list {
			one.replaced = true
		}
	}
}

// watch begins to note changes in a directory.
func (d *database) watch(dir int64) *watch {
	w := &watch{dir: dir, changed: make(map[string]struct{})}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.watches == nil {
		d.watches = make(watches)
	}
	d.watches[dir] = append(d.watches[dir], w)
	return w
}

func (d *database) unwatch(w *watch) {
	d.mu.Lock()
	defer d.mu.Unlock()
	rest := slices.DeleteFunc(d.watches[w.dir], func(other *watch) bool { return other == w })
	if len(rest) > 0 {
		d.watches[w.dir] = rest
	} else {
		delete(d.watches, w.dir)
	}
}

// take gives at most limit of the changed children as they are now, nil for one
// that is gone, to into. None that it gives has changed until it is noted anew.
func (w *watch) take(t *tree, limit int, into map[string]*Inode) {
	for name := range w.changed {
		if limit == 0 {
			return
		}
		limit--
		into[name] = t.child(w.dir, name)
		delete(w.changed, name)
	}
}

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
	return slices.Sorted(maps.Keys(s.unfinished.files)), nil
}

// findUnfinished walks through the database, unless that has been done, or none says of the state that it would find nothing. All callers
// take turns at one walk.
func (s *Store) findUnfinished(ctx context.Context, none func(*state) bool) error {
	for {
		s.mu.RLock()
		known := s.unfinished.known || none(&s.state)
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
		page.db, page.lastKey = t.s.bolt, cmp.Or(t.s.unfinished.walkedTo, string(rune(entries)))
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
	if s.bolt != page.db || s.closed {
		return
	}
	t, u := s.treeLocked(), &s.unfinished
	defer t.close()
	for _, id := range page.files {
		if n := t.inode(id); n != nil {
			u.account(n, 1)
		}
	}
	u.walkedTo, u.known = page.lastKey, u.known || page.final
}

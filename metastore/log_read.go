package metastore

import (
	"context"
	"maps"
	"slices"
	"strings"
)

// writeBackLog is the part of a store that answers questions about the records of the write-back log. Commands change it through a
// [logWriter].
type writeBackLog struct {
	*core

	// Guarded by mu:
	log      *logIndex
	logWatch *LogWatch // nil: nobody watches
}

// LogState says whether the write-back log is open and, if not, whether the state comes from a backup.
func (l *writeBackLog) LogState() (open, restored bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.state.log.open, l.state.log.restored
}

// Record returns a record, which is not to be modified, and the latest one that it waits for, if any. It is nil if it is over.
func (l *writeBackLog) Record(seq uint64) (r *Record, blocker uint64) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if r = l.log.records[seq]; r == nil {
		return nil, 0
	}
	return r, l.blockerLocked(r)
}

// RecordOf returns the record of a kind about a file, or nil.
func (l *writeBackLog) RecordOf(file int64, kind RecordKind) *Record {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.log.recordOf(file, kind)
}

// Renaming says whether the UFS has a file under an old name only.
func (l *writeBackLog) Renaming(file int64) bool {
	r := l.RecordOf(file, Move)
	return r != nil && r.Held == ""
}

// Records returns those of a mount, in their order.
func (l *writeBackLog) Records(mount int64) []*Record {
	l.mu.RLock()
	defer l.mu.RUnlock()
	m := l.log.of(mount)
	all := make([]*Record, len(m.all))
	for i, seq := range m.all {
		all[i] = m.records[seq]
	}
	return all
}

// Backlog counts the changes that the UFS of a mount has yet to follow, and the bytes that it is to get.
func (l *writeBackLog) Backlog(mount int64) (changes, bytes int64) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	m := l.log.of(mount)
	return m.changes, m.bytes
}

// Parked counts the records of a mount that are parked for a reason.
func (l *writeBackLog) Parked(mount int64, reason Park) int {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.log.of(mount).parked[reason]
}

// HeldRecords are those whose command is not applied yet.
func (l *writeBackLog) HeldRecords() (held []*Record) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, seq := range l.log.held {
		held = append(held, l.log.records[seq])
	}
	return held
}

// LastRecord is the number of the newest record that there has been.
func (l *writeBackLog) LastRecord() uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.state.log.last
}

// LastTouching is the latest record about a name of a mount, or one above or below it; 0: none.
func (l *writeBackLog) LastTouching(mount int64, name string) uint64 {
	return l.LastTouchingBefore(mount, name, newest)
}

// LastTouchingBefore is [Store.LastTouching] among the records whose numbers are below seq.
func (l *writeBackLog) LastTouchingBefore(mount int64, name string, seq uint64) uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.log.of(mount).lastTouching(name, seq)
}

// Moving is a claimed record that gives a clean path another name or version in its UFS in one step; 0: none. Until it is over, nobody
// knows which of the two is right.
func (s *Store) Moving(p string) uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	m := s.mounts.nearest(p)
	if m.ID == 0 {
		return 0
	}
	return s.log.of(m.ID).locate(relative(p, m.Path)).moving
}

// PathsOf are the paths in the namespace that the names of a record have by now.
func (s *Store) PathsOf(r *Record) (paths []string) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	t := s.treeLocked() // which reads nothing from the database
	for _, name := range r.places() {
		paths = append(paths, t.pathNow(r, name))
	}
	return paths
}

// StoredBelow says what the namespace knows of a name below a directory, which may be deleted: the inode, and the version that the UFS
// has under its name. It is nil if the name is not known.
func (s *Store) StoredBelow(dir int64, name string) (n *Inode, version string, err error) {
	err = s.read(func(t *tree) error {
		at := t.inode(dir)
		for element := range strings.SplitSeq(name, "/") {
			if at == nil {
				break
			}
			at = t.child(at.ID, element)
		}
		if at != nil {
			n, version = new(*at), t.stored(at).Version
		}
		return nil
	})
	return n, version, err
}

// LogWatch collects which records were added, changed or removed. core.mu guards it.
type LogWatch struct {
	log     *writeBackLog
	changed map[uint64]bool
	// Wake has a token when there is something to take.
	Wake chan struct{}
}

// WatchLog begins with all records as changed, and ends the watch before it.
func (l *writeBackLog) WatchLog() *LogWatch {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := &LogWatch{log: l, changed: map[uint64]bool{}, Wake: make(chan struct{}, 1)}
	for seq := range l.log.records {
		w.note(seq)
	}
	l.logWatch = w
	return w
}

// Take returns the numbers of the records that changed since the last call, in rising order.
func (w *LogWatch) Take() []uint64 {
	w.log.mu.Lock()
	changed := w.changed
	w.changed = map[uint64]bool{}
	w.log.mu.Unlock()
	return slices.Sorted(maps.Keys(changed))
}

// End ends the watch.
func (w *LogWatch) End() {
	w.log.mu.Lock()
	defer w.log.mu.Unlock()
	if w.log.logWatch == w {
		w.log.logWatch = nil
	}
}

func (w *LogWatch) note(seq uint64) {
	if w == nil {
		return
	}
	w.changed[seq] = true
	select {
	case w.Wake <- struct{}{}:
	default:
	}
}

// Twin is an object that a UFS has of a file with several names.
type Twin struct {
	Name string // within the mount
	Stored
	Described int64 // of its inode, if that still has a name
}

// StoredTwin finds what the UFS has now of another name of a file, although that name may have been renamed, changed or removed since. The
// Version is empty if there is none.
func (s *Store) StoredTwin(n *Inode) (twin Twin) {
	_ = s.read(func(t *tree) error { // a closed store has none
		names := slices.DeleteFunc(t.namesOf(n.Number), func(f found) bool { return f.inode.ID == n.ID })
		for _, f := range append(names, found{inode: &Inode{ID: n.Number}}) { // the first version, which a removal may name
			if twin = t.storedNow(f); twin.Version != "" {
				break
			}
		}
		return nil
	})
	return twin
}

// Successor returns the inode that has the name of a record now. ok says that it is a later version of a stored file.
func (s *Store) Successor(r *Record) (n Inode, ok bool) {
	s.peek(func(t *tree) {
		if now := t.walk(t.pathNow(r, r.Name)).inode; now != nil {
			n, ok = *now, now.Edit != NoEdit
		}
	})
	return n, ok
}

// storedNow is what the UFS has of a version before it follows the records about it.
func (t *tree) storedNow(f found) Twin {
	n := f.inode
	for _, seq := range t.log().byFile[n.ID] {
		switch r := t.log().records[seq]; {
		case r.Source.File == n.ID || r.File == n.ID && r.Edit != NoEdit && r.From != "":
			return Twin{r.From, r.Source, n.Described}
		case r.Over.File == n.ID || r.File == n.ID && r.Edit != NoEdit:
			return Twin{r.Name, r.Over, n.Described}
		}
	}
	if n.Version == "" {
		return Twin{}
	}
	return Twin{t.recordAt(Put, f.path).Name, Stored{n.ID, n.Version}, n.Described}
}

// mayBeUnstored reports whether an inode is a link, or has attributes, of which no UFS is known to have a copy.
func (n *Inode) mayBeUnstored() bool {
	if n.Symlink != "" && n.Version == "" || n.Described == NamespaceOnly {
		return true
	}
	return n.Described == 0 && len(n.Xattr) > 0 && n.UserXattr() != nil
}

// lackedByUFS returns the path of an inode if it lies in a UFS that lacks it or some of its attributes, and is not about to get them.
func (t *namespace) lackedByUFS(id int64) (p string, lacked bool) {
	n := t.inode(id)
	if n == nil || !n.mayBeUnstored() || t.log().changing(id) {
		return "", false
	}
	p, named := t.pathOf(n)
	if !named || t.s.mounts.nearest(p).ID == 0 {
		return "", false
	}
	if n.Symlink != "" {
		n = t.inode(n.ParentID)
	}
	return p, n.Persistence != NotPersisted || n.MountID != 0
}

// Unstored calls visit with the links and attributes that only the namespace has, although their place is in a UFS, until it returns false.
// Those with pending changes do not count, nor those that were written for the cache alone.
func (s *Store) Unstored(ctx context.Context, visit func(n *Inode, path string) bool) error {
	return s.eachUnstored(ctx, func(st *state) bool { return st.unpersisted == 0 && st.log.last == 0 }, visit)
}

// OldLinks is [Store.Unstored] for the links that [PersistLinks] takes. It costs nothing if all of the namespace is persisted.
func (s *Store) OldLinks(ctx context.Context, visit func(n *Inode, path string) bool) error {
	return s.eachUnstored(ctx, func(st *state) bool { return st.unpersisted == 0 }, func(n *Inode, path string) bool {
		return !n.IsOldLink() || visit(n, path)
	})
}

func (s *Store) eachUnstored(ctx context.Context, none func(*state) bool, visit func(*Inode, string) bool) error {
	if err := s.findUnfinished(ctx, none); err != nil {
		return err
	}
	s.mu.RLock()
	ids := slices.Sorted(maps.Keys(s.unfinished.unstored))
	s.mu.RUnlock()
	for _, id := range ids {
		var n Inode
		var path string
		var lacked bool
		err := s.read(func(t *tree) error {
			if path, lacked = t.lackedByUFS(id); lacked {
				n = *t.inode(id)
			}
			return nil
		})
		if err != nil || lacked && !visit(&n, path) {
			return err
		}
	}
	return nil
}

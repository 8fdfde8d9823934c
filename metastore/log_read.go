package metastore

import (
	"maps"
	"slices"
	"strings"
)

// LogState says whether the write-back log is open and, if not, whether the state comes from a backup.
func (s *Store) LogState() (open, restored bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.state.log.open, s.mu.state.log.restored
}

// Record returns a record, which is not to be modified, and the latest one that it waits for, if any. It is nil if it is over.
func (s *Store) Record(seq uint64) (r *Record, blocker uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if r = s.mu.log.records[seq]; r == nil {
		return nil, 0
	}
	return r, s.blockerLocked(r)
}

// RecordOf returns the record of a kind about a file, or nil.
func (s *Store) RecordOf(file int64, kind RecordKind) *Record {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.log.recordOf(file, kind)
}

// Renaming says whether the UFS has a file under an old name only.
func (s *Store) Renaming(file int64) bool {
	r := s.RecordOf(file, Move)
	return r != nil && r.Held == ""
}

// Records returns those of a mount, in their order.
func (s *Store) Records(mount int64) []*Record {
	s.mu.RLock()
	defer s.mu.RUnlock()
	m := s.mu.log.of(mount)
	all := make([]*Record, len(m.all))
	for i, seq := range m.all {
		all[i] = m.records[seq]
	}
	return all
}

// Backlog counts the changes that the UFS of a mount has yet to follow, and the bytes that it is to get.
func (s *Store) Backlog(mount int64) (changes, bytes int64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	m := s.mu.log.of(mount)
	return m.changes, m.bytes
}

// Parked counts the records of a mount that are parked for a reason.
func (s *Store) Parked(mount int64, reason Park) int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.log.of(mount).parked[reason]
}

// HeldRecords are those whose command is not applied yet.
func (s *Store) HeldRecords() (held []*Record) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, seq := range s.mu.log.held {
		held = append(held, s.mu.log.records[seq])
	}
	return held
}

// LastRecord is the number of the newest record that there has been.
func (s *Store) LastRecord() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.state.log.last
}

// LastTouching is the latest record about a name of a mount, or one above or below it; 0: none.
func (s *Store) LastTouching(mount int64, name string) uint64 {
	return s.LastTouchingBefore(mount, name, newest)
}

// LastTouchingBefore is [Store.LastTouching] among the records whose numbers are below seq.
func (s *Store) LastTouchingBefore(mount int64, name string, seq uint64) uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.log.of(mount).lastTouching(name, seq)
}

// Moving is a claimed record that gives a clean path another name or version in its UFS in one step; 0: none. Until it is over, nobody
// knows which of the two is right.
func (s *Store) Moving(p string) uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	m := s.mu.mounts.nearest(p)
	if m.ID == 0 {
		return 0
	}
	return s.mu.log.of(m.ID).locate(relative(p, m.Path)).moving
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

// LogWatch collects which records were added, changed or removed. Store.mu guards it.
type LogWatch struct {
	s       *Store
	changed map[uint64]bool
	// Wake has a token when there is something to take.
	Wake chan struct{}
}

// WatchLog begins with all records as changed, and ends the watch before it.
func (s *Store) WatchLog() *LogWatch {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := &LogWatch{s: s, changed: map[uint64]bool{}, Wake: make(chan struct{}, 1)}
	for seq := range s.mu.log.records {
		w.note(seq)
	}
	s.mu.logWatch = w
	return w
}

// Take returns the numbers of the records that changed since the last call, in rising order.
func (w *LogWatch) Take() []uint64 {
	w.s.mu.Lock()
	changed := w.changed
	w.changed = map[uint64]bool{}
	w.s.mu.Unlock()
	return slices.Sorted(maps.Keys(changed))
}

// End ends the watch.
func (w *LogWatch) End() {
	w.s.mu.Lock()
	defer w.s.mu.Unlock()
	if w.s.mu.logWatch == w {
		w.s.mu.logWatch = nil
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

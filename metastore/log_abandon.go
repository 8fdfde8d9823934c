package metastore

import "slices"

// A put that has started merges with nothing. But a large one takes long, so the leader stops it if its file is removed or replaced, and says
// so by the step [Abandon].

// SupersededBy returns the later record that makes a running put needless, or nil.
func (s *Store) SupersededBy(put *Record) (later *Record) {
	_ = s.read(func(t *tree) error { // a closed store stops nothing
		later = t.supersededBy(put)
		return nil
	})
	return later
}

func (t *tree) supersededBy(p *Record) *Record {
	m := t.log().of(p.Mount)
	next := m.lastTouching(p.Name, newest)
	if next <= p.Seq || p.From != "" || p.Held != "" || p.Park != NotParked {
		return nil
	}
	for before := next; before > p.Seq; before = m.lastTouching(p.Name, before) {
		next = before
	}
	r, needless := m.records[next], false
	switch {
	case !r.mergeable() || r.Park != NotParked, p.mustEdit() && r.Edit == NoEdit:
	case r.Kind == Put: // a patch may need the bytes of the first
		needless = r.Name == p.Name && r.From == "" && r.Patched == 0 && r.rank().written() && !t.overtakes(r, p) && !t.awaitsClose(r) &&
			(p.Client == r.Client || !t.reliedOn(p))
	case r.Kind == Remove && r.Name == p.Name && !r.Dir, r.Kind == RemoveTree && t.inode(p.File) != nil:
		needless = !t.precedesRotation(p) && !t.hasSuccessor(p, r) && !t.precedesOldPointer(p)
	}
	if !needless {
		return nil
	}
	return r
}

// hasSuccessor reports whether the client of a put has written another large file before the removal, which is still to arrive. If checkpoints
// rotate faster than the UFS takes them, each would be stopped, and none would ever be stored.
func (t *tree) hasSuccessor(p, removal *Record) bool {
	m := t.log().of(p.Mount)
	return slices.ContainsFunc(m.all.before(removal.Seq).after(p.Seq), func(seq uint64) bool {
		r := m.records[seq]
		if r.Client != p.Client || r.Bytes() <= OwnBytes {
			return false
		}
		last := m.records[m.lastTouching(r.Name, newest)].Kind
		return last != Remove && last != RemoveTree
	})
}

func (t *tree) abandon(r *Record) {
	p := *r
	p.Token, p.Upload, p.Receipt, p.Tried = "", "", "", false
	t.setRecord(&p)
	switch later := t.supersededBy(&p); {
	case later == nil:
	case later.Kind == Remove:
		t.removeInstead(&p, later)
	case later.Kind == RemoveTree:
		t.leaveUnsent(&p, *t.inode(p.File))
	default:
		t.mergeNext(p.Seq)
	}
}

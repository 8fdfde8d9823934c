package names

import (
	"path"
	"slices"
	"time"
)

// A mount applies its own changes of exclusive directories in place. Each is a [Question], asked before the mount looks at the name. If
// something crosses it, the name becomes unknown instead.

// Exclusive reports whether a directory is exclusive, and returns since when it is complete.
func (t *Table) Exclusive(in Dir) (Date, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	d := t.useLocked(in)
	if d == nil || d.level < Exclusive || d.special {
		return Date{}, false
	}
	return d.date, true
}

// Empty reports whether a directory is exclusive and has no names, and returns since when it is complete.
func (t *Table) Empty(in Dir) (Date, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	d := t.useLocked(in)
	if d == nil || d.level < Exclusive {
		return Date{}, false
	}
	return d.date, d.empty()
}

func (d *directory) empty() bool {
	if d.records.count == 0 {
		return true
	}
	for _, value := range d.records.after("") {
		if State(value[0]&^ownDate) != Missed {
			return false
		}
	}
	return true
}

// Unsettled reports whether a call is changing the name. With below, it also reports whether any call is under way below the name: the
// table would hear of its outcome by the old path.
func (q *Question) Unsettled(below bool) bool {
	q.table.mu.Lock()
	defer q.table.mu.Unlock()
	return slices.ContainsFunc(q.branch.questions, func(other *Question) bool { return other.change }) || below && q.branch.askedBelow()
}

func (b *branch) askedBelow() bool {
	for _, child := range b.below {
		if len(child.questions) > 0 || child.askedBelow() {
			return true
		}
	}
	return false
}

// Made gives a free name to an entry at a time. A directory is exclusive, and has the entry's id as its number.
func (q *Question) Made(e Entry, when time.Time) {
	t := q.table
	t.mu.Lock()
	defer t.mu.Unlock()
	crossed := q.crossed
	t.invalidateLocked(q.at)
	t.retimeLocked(path.Dir(q.at), 1, when)
	if crossed {
		return
	}
	t.putLocked(e)
	if e.Info.Dir {
		d := newDirectory(Dir{q.at, uint64(e.Info.ID)}, e.Date)
		d.level = Exclusive
		t.attachLocked(d)
	}
}

// Changed replaces the attributes of a name. It reports whether nothing has crossed the change.
func (q *Question) Changed(e Entry) (alone bool) {
	t := q.table
	t.mu.Lock()
	defer t.mu.Unlock()
	alone = !q.crossed
	t.touchLocked(q.at)
	if alone {
		t.putLocked(e)
	}
	return alone
}

// Unlinked takes a name away at a time.
func (q *Question) Unlinked(when time.Time) {
	q.table.mu.Lock()
	defer q.table.mu.Unlock()
	q.unlinkLocked(when)
}

func (q *Question) unlinkLocked(when time.Time) {
	t, crossed := q.table, q.crossed
	t.invalidateLocked(q.at)
	t.retimeLocked(path.Dir(q.at), -1, when)
	if b := t.walkLocked(path.Dir(q.at), false); !crossed && b != nil && b.dir != nil {
		b.dir.records.remove(path.Base(q.at))
		t.countLocked(b)
	}
}

// Moved gives what has the name, with all that is known below it, the name of another question. e is the entry there, and replaces says
// whether that name was taken. It reports whether nothing has crossed the change.
func (q *Question) Moved(to *Question, e Entry, replaces bool, when time.Time) (alone bool) {
	t := q.table
	t.mu.Lock()
	defer t.mu.Unlock()
	alone = !q.crossed && !to.crossed
	below := q.branch.directories(nil)
	q.unlinkLocked(when)
	t.invalidateLocked(to.at)
	more := int64(1)
	if replaces {
		more = 0
	}
	t.retimeLocked(path.Dir(to.at), more, when)
	if !alone {
		return false
	}
	t.putLocked(e)
	for _, d := range below {
		d.Path = to.at + d.Path[len(q.at):]
		t.attachLocked(d)
	}
	return true
}

// directories adds those at and below a branch to a list.
func (b *branch) directories(all []*directory) []*directory {
	if b.dir != nil {
		all = append(all, b.dir)
	}
	for _, child := range b.below {
		all = child.directories(all)
	}
	return all
}

func (t *Table) attachLocked(d *directory) {
	b := t.walkLocked(d.Path, true)
	t.setLocked(b, d)
	t.countLocked(b)
}

// putLocked makes a name present that has just been made unknown.
func (t *Table) putLocked(e Entry) {
	if b := t.walkLocked(path.Dir(e.Info.Path), false); b != nil && b.dir != nil {
		b.dir.found(e.Info.Name, e)
		t.countLocked(b)
	}
}

// retimeLocked changes the entry of a directory in which names have come or gone.
func (t *Table) retimeLocked(dir string, more int64, when time.Time) {
	var r Record
	if b := t.walkLocked(path.Dir(dir), false); dir != "/" && b != nil && b.dir != nil {
		r = b.dir.find(path.Base(dir))
	}
	t.touchLocked(dir)
	if r.State == Present {
		r.Info.Length += more
		r.Info.StampNames(when)
		t.putLocked(r.Entry)
	}
}

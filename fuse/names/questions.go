package names

import (
	"path"
	"slices"
	"time"

	"goosefs/internal/client"
)

// Question is a call to the masters about one path, from before it is sent until [Question.End]. It may be a change.
type Question struct {
	table   *Table
	at      string
	branch  *branch
	change  bool // see [Table.Change]
	crossed bool // guarded by the table's lock
}

// Ask registers a question about a clean path.
func (t *Table) Ask(at string) *Question { return t.ask(at, false) }

// Change is [Table.Ask] for a call that may give or take a name. It ends when the table has been told of the outcome. Until then the mount
// cannot know what the masters have there, see [Question.Unsettled].
func (t *Table) Change(at string) *Question { return t.ask(at, true) }

func (t *Table) ask(at string, change bool) *Question {
	t.mu.Lock()
	defer t.mu.Unlock()
	q := &Question{table: t, at: at, branch: t.walkLocked(at, true), change: change}
	q.branch.questions = append(q.branch.questions, q)
	return q
}

// End ends a question, with or without an answer.
func (q *Question) End() {
	q.table.mu.Lock()
	defer q.table.mu.Unlock()
	q.branch.questions = slices.DeleteFunc(q.branch.questions, func(other *Question) bool { return other == q })
	q.branch.prune()
}

// Found records what has the name, if all names of its directory are known. dir is the number of that.
func (q *Question) Found(dir uint64, e Entry) {
	t := q.table
	t.mu.Lock()
	defer t.mu.Unlock()
	if d := t.useLocked(Dir{path.Dir(q.at), dir}); !q.crossed && d != nil {
		d.found(path.Base(q.at), e)
		t.countLocked(q.branch.parent)
	}
}

// Missed records that nothing has the name. It returns how many such lookups a new listing of the directory would have saved.
func (q *Question) Missed(dir uint64, date Date) (misses int) {
	t := q.table
	t.mu.Lock()
	defer t.mu.Unlock()
	if q.crossed {
		return 0
	}
	in := Dir{path.Dir(q.at), dir}
	d := t.useLocked(in)
	if d == nil {
		d = newDirectory(in, date)
		t.setLocked(q.branch.parent, d)
	}
	misses = d.missed(path.Base(q.at), date)
	t.countLocked(q.branch.parent)
	return misses
}

// Removed is for a call that has taken the name away. It crosses all others.
func (q *Question) Removed(dir uint64) {
	t := q.table
	t.mu.Lock()
	defer t.mu.Unlock()
	crossed := q.crossed
	t.invalidateLocked(q.at)
	if d := t.useLocked(Dir{path.Dir(q.at), dir}); !crossed && d != nil {
		d.records.remove(path.Base(q.at))
		t.countLocked(q.branch.parent)
	}
}

// Touched is [Table.Touch] for a call that has changed the attributes. It reports whether no other change has crossed the call.
func (q *Question) Touched() (alone bool) {
	q.table.mu.Lock()
	defer q.table.mu.Unlock()
	alone = !q.crossed
	q.table.touchLocked(q.at)
	return alone
}

// Listing is a call that brings all names of a directory, from before it is sent until [Listing.End]. One goroutine uses it.
type Listing struct {
	table  *Table
	branch *branch
	dir    *directory // nil: it cannot be kept

	// Guarded by the table's lock.
	crossed map[string]bool // the names that have changed meanwhile
	void    bool
}

// maxCrossed bounds the changes that are applied to a listing afterwards.
const maxCrossed = 10_000

// List registers a listing of the directory at a clean path. A mkdir is one, too.
func (t *Table) List(at string, date Date) *Listing {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := &Listing{table: t, branch: t.walkLocked(at, true), dir: newDirectory(Dir{Path: at}, date)}
	l.branch.listings = append(l.branch.listings, l)
	return l
}

// Add takes the next entry. A listing that grows too large, or has an entry that cannot be kept, is given up.
func (l *Listing) Add(info client.Info) {
	if l.dir != nil && (!l.dir.describe(Entry{info, l.dir.date}) || l.dir.size() > l.table.most/2) {
		l.dir = nil
	}
}

// Keep puts a listing that has come whole into the table, as that of the directory with a number.
func (l *Listing) Keep(number uint64, level Level) {
	t, d := l.table, l.dir
	l.dir = nil
	t.mu.Lock()
	defer t.mu.Unlock()
	if d == nil || l.void || level < Complete && len(l.crossed) > 0 {
		return
	}
	if old := l.branch.dir; old != nil && min(old.level, Complete) >= min(level, Complete) && old.Number == number && old.date.Learned.After(d.date.Learned) {
		return
	}
	d.Number, d.level = number, level
	d.records.trim()
	for name := range l.crossed {
		d.forget(name)
	}
	t.setLocked(l.branch, d)
	t.countLocked(l.branch)
}

// End ends a listing, whether it was kept or not.
func (l *Listing) End() {
	l.table.mu.Lock()
	defer l.table.mu.Unlock()
	l.branch.listings = slices.DeleteFunc(l.branch.listings, func(other *Listing) bool { return other == l })
	l.branch.prune()
}

func (l *Listing) cross(name string) {
	switch {
	case len(l.crossed) >= maxCrossed:
		l.void = true
	case l.crossed == nil:
		l.crossed = map[string]bool{name: true}
	default:
		l.crossed[name] = true
	}
}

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

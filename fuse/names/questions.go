package names

import (
	"path"
	"slices"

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

// Package names is what a mount knows of names: which are in a directory, and what each stands for. Its [Table] does no I/O, and has no clock.
// All that it returns is dated, and the caller decides how long to believe that. A [Trail] gives each place in a listing an offset for readdir.
package names

import (
	"container/list"
	"encoding/binary"
	"path"
	"strings"
	"sync"
	"time"

	"goosefs/internal/client"
	"goosefs/ufs"
)

// Moment is a point in the order of invalidations: a question asked at moment m saw everything pushed before m.
type Moment uint64

// Date says how old an answer is.
type Date struct {
	Asked   Moment
	Learned time.Time // when it came
}

// Entry is what the masters said of a file or a directory.
type Entry struct {
	Info client.Info
	Date
}

// Dir identifies a directory. Changes come by path, and another directory may have had that before.
type Dir struct {
	Path   string // clean and absolute
	Number uint64
}

// Level says how much is known of a directory. Each level includes those before it.
type Level uint8

// The levels.
const (
	Partial  Level = iota // only some names that were looked up in vain
	Listed                // all names of one listing, until something in it changes. The source may have others by now
	Complete              // all names: the masters have granted that, and changes are applied in place
	// Exclusive is for a complete directory without rules of its own. While the mount holds a tree around it, nobody else looks at it or
	// changes it, and the mount's changes enter the table before the masters have them. See questions.go.
	Exclusive
)

// State is what is known of a name.
type State uint8

// The states.
const (
	Unknown  State = iota // nothing, or it has changed
	Present               // it has these attributes
	Missed                // the masters have not found it
	Unlisted              // a listed directory lacks it
	Absent                // a complete directory lacks it
)

// Record is a name in a directory. Unless it is present, its Info has only the name.
type Record struct {
	Entry
	State State
}

// Table has directories by path, and the latest entries by node.
//
// Invariants:
//
//   - Nothing in a directory is older than a change that the table was told of. A change makes its name [Unknown], and only an answer makes
//     it known again.
//   - A question is registered before it is sent, and its answer is dropped if a change crosses it. See [Question] and [Listing].
//   - A directory that is listed or complete has a record of every name that may exist in it.
//   - The directories stay within a number of bytes. Those that were not used for the longest time go first, each as a whole.
//
// Nothing waits with the lock held. The entries have a lock of their own.
type Table struct {
	Entries Entries

	most int64 // bytes

	mu     sync.Mutex
	root   branch
	recent list.List // of *branch with a directory, the last used in front
	bytes  int64
}

// branch is a path at or below which the table has something.
type branch struct {
	name   string
	parent *branch
	below  map[string]*branch

	dir   *directory
	place *list.Element // in recent
	size  int64         // of dir, as it is counted

	questions []*Question // about this path
	listings  []*Listing
}

// branchBytes is about what a branch with a directory takes besides its records.
const branchBytes = 400

// New returns an empty table whose directories take at most so many bytes.
func New(bytes int64) *Table { return &Table{most: bytes} }

// Find returns what is known of a name.
func (t *Table) Find(in Dir, name string) Record {
	t.mu.Lock()
	defer t.mu.Unlock()
	if d := t.useLocked(in); d != nil {
		return d.find(name)
	}
	return Record{}
}

// Page is a part of a directory that is listed or complete.
type Page struct {
	Date    // of the listing
	Names   int
	Records []Record // present or unknown
}

// Read moves a cursor past the next names of a directory, about so many. A page without records is the end. It reports whether all names
// of the directory are known.
func (t *Table) Read(in Dir, cursor *ufs.Cursor, most int) (Page, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	d := t.useLocked(in)
	if d == nil || d.level == Partial {
		return Page{}, false
	}
	return Page{d.date, d.records.count, d.next(cursor, most)}, true
}

// Level returns how much is known of a directory, and since when.
func (t *Table) Level(in Dir) (Level, Date) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if d := t.useLocked(in); d != nil {
		return d.level, d.date
	}
	return Partial, Date{}
}

// Invalidate is for a path that may mean anything now, as may all paths below it.
func (t *Table) Invalidate(at string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.invalidateLocked(path.Clean("/" + at))
}

// Touch is for a path whose attributes have changed. If it is a directory, its names are what they were.
func (t *Table) Touch(at string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.touchLocked(path.Clean("/" + at))
}

func (t *Table) invalidateLocked(at string) {
	t.touchLocked(at)
	if b := t.walkLocked(at, false); b != nil {
		t.emptyLocked(b)
		b.prune()
	}
}

func (t *Table) touchLocked(at string) {
	if b := t.walkLocked(at, false); b != nil {
		b.crossQuestions()
	}
	b, name := t.walkLocked(path.Dir(at), false), path.Base(at)
	if b == nil || at == "/" {
		return
	}
	for _, l := range b.listings {
		l.cross(name)
	}
	switch {
	case b.dir == nil:
	case b.dir.level == Listed:
		t.dropLocked(b)
		b.prune()
	default:
		b.dir.forget(name)
		t.countLocked(b)
	}
}

// emptyLocked drops the directories at and below a branch, and voids all that is being asked there.
func (t *Table) emptyLocked(b *branch) {
	t.dropLocked(b)
	b.crossQuestions()
	for _, l := range b.listings {
		l.void = true
	}
	for name, child := range b.below {
		t.emptyLocked(child)
		if child.idle() {
			delete(b.below, name)
		}
	}
}

// useLocked returns a directory, or nil.
func (t *Table) useLocked(in Dir) *directory {
	if in.Path == "" {
		return nil
	}
	b := t.walkLocked(in.Path, false)
	if b == nil || b.dir == nil || b.dir.Number != in.Number {
		return nil
	}
	t.recent.MoveToFront(b.place)
	return b.dir
}

// setLocked gives a branch another directory. [Table.countLocked] follows.
func (t *Table) setLocked(b *branch, d *directory) {
	t.dropLocked(b)
	b.dir, b.place = d, t.recent.PushFront(b)
}

// countLocked takes note of the size of a branch's directory, and makes room. One directory may take half of it.
func (t *Table) countLocked(b *branch) {
	size := branchBytes + b.dir.size()
	t.bytes, b.size = t.bytes+size-b.size, size
	if size > t.most/2 {
		t.dropLocked(b)
		b.prune()
	}
	for t.bytes > t.most {
		oldest := t.recent.Back().Value.(*branch)
		t.dropLocked(oldest)
		oldest.prune()
	}
}

func (t *Table) dropLocked(b *branch) {
	if b.dir != nil {
		t.recent.Remove(b.place)
		t.bytes -= b.size
		b.dir, b.place, b.size = nil, nil, 0
	}
}

// walkLocked returns the branch of a clean path. Without create it may be nil.
func (t *Table) walkLocked(at string, create bool) *branch {
	b := &t.root
	if at == "/" {
		return b
	}
	for name := range strings.SplitSeq(at[1:], "/") {
		next := b.below[name]
		if next == nil && !create {
			return nil
		}
		if next == nil {
			if b.below == nil {
				b.below = map[string]*branch{}
			}
			next = &branch{name: strings.Clone(name), parent: b}
			b.below[next.name] = next
		}
		b = next
	}
	return b
}

func (b *branch) idle() bool {
	return b.dir == nil && len(b.below)+len(b.questions)+len(b.listings) == 0
}

// prune removes a branch and those above it, as far as they hold nothing.
func (b *branch) prune() {
	for ; b.parent != nil && b.idle() && b.parent.below[b.name] == b; b = b.parent {
		delete(b.parent.below, b.name)
	}
}

func (b *branch) crossQuestions() {
	for _, q := range b.questions {
		q.crossed = true
	}
}

// Child returns the path of a name in a directory.
func Child(dir, name string) string {
	if dir == "/" {
		return "/" + name
	}
	return dir + "/" + name
}

// directory has the records of one directory. The value of a record is its state, then its date unless it is unknown, then its attributes
// if it is present.
type directory struct {
	Dir
	level   Level
	date    Date // of its listing. The dates of records count from it
	records sortedRecords
	codec   codec
	misses  int
	special bool // it has had an entry whose changes only the masters can judge
}

func newDirectory(in Dir, date Date) *directory { return &directory{Dir: in, date: date} }

func (d *directory) size() int64 { return int64(len(d.Path)) + d.records.size() + d.codec.size() }

func (d *directory) find(name string) Record {
	value, ok := d.records.find(name)
	if ok {
		return d.decode(name, value)
	}
	lacking := [...]State{Partial: Unknown, Listed: Unlisted, Complete: Absent, Exclusive: Absent}
	return Record{Entry{client.Info{Name: name}, d.date}, lacking[d.level]}
}

// next moves a cursor past the next names that may exist, and returns them.
func (d *directory) next(cursor *ufs.Cursor, most int) (records []Record) {
	take := func(name string, value []byte) {
		if State(value[0]&^ownDate) != Missed && cursor.Admit(name) {
			records = append(records, d.decode(name, value))
		}
	}
	records = make([]Record, 0, min(most, d.records.count))
	for _, name := range cursor.Late() {
		if value, ok := d.records.find(name); ok {
			take(name, value)
		}
	}
	for name, value := range d.records.after(cursor.Highest()) {
		if len(records) >= most {
			break
		}
		take(string(name), value)
	}
	return records
}

// forget makes a name unknown.
func (d *directory) forget(name string) {
	if d.level == Partial {
		d.records.remove(name)
	} else {
		d.records.set(name, []byte{byte(Unknown)})
	}
}

// found takes the answer to a lookup. The entries of a partial directory are kept by node only.
func (d *directory) found(name string, e Entry) {
	if d.level == Partial || e.Info.Name != name || !d.describe(e) {
		d.forget(name)
	}
}

// missed takes the answer to a lookup, and returns the misses so far. It returns 0 for a name that had changed: no listing saves that lookup.
func (d *directory) missed(name string, date Date) int {
	if value, ok := d.records.find(name); ok && d.level >= Complete && State(value[0]&^ownDate) != Missed {
		d.records.remove(name)
		return 0
	}
	d.records.set(name, d.appendHead(nil, Missed, date))
	d.misses++
	return d.misses
}

// describe makes a name present. It reports whether the entry can be kept.
func (d *directory) describe(e Entry) bool {
	if !encodable(d.Path, e.Info) {
		return false
	}
	d.special = d.special || e.Info.FollowedLink != "" || e.Info.Xattr[archivedXattr] != nil || len(e.Info.ACL) > 0
	var buffer [128]byte
	d.records.set(e.Info.Name, d.codec.append(d.appendHead(buffer[:0], Present, e.Date), e.Info))
	return true
}

// archivedXattr marks a file that its source may refuse to rename.
const archivedXattr = "goosefs.archived"

// ownDate is set in the state of a record that is not from the listing.
const ownDate = 0x80

func (d *directory) appendHead(b []byte, state State, date Date) []byte {
	if date == d.date {
		return append(b, byte(state))
	}
	b = binary.AppendVarint(append(b, byte(state)|ownDate), int64(date.Asked-d.date.Asked))
	return binary.AppendVarint(b, int64(date.Learned.Sub(d.date.Learned)))
}

func (d *directory) decode(name string, value []byte) Record {
	r, rest := Record{Entry{client.Info{Name: name}, d.date}, State(value[0] &^ ownDate)}, decoder(value[1:])
	if value[0]&ownDate != 0 {
		r.Asked += Moment(rest.signed())
		r.Learned = r.Learned.Add(time.Duration(rest.signed()))
	}
	if r.State == Present {
		r.Info = d.codec.decode(rest)
		r.Info.Path, r.Info.Name = Child(d.Path, name), name
	}
	return r
}

// Entries has the entries that were given or wanted lately, by node. They are what is known of files without a name, of those in partial
// directories, and of those that the mount has changed itself. Directories are on their own, so that a long listing does not push them out.
// An entry in it is never changed.
type Entries struct {
	mu          sync.Mutex
	files, dirs generations
}

// Find returns the entry of a node, or nil.
func (e *Entries) Find(node uint64) *Entry {
	e.mu.Lock()
	defer e.mu.Unlock()
	if one := e.dirs.find(node); one != nil {
		return one
	}
	return e.files.find(node)
}

// Add keeps an entry, unless there is one from a later question. It returns the one that it replaces, or nil.
func (e *Entries) Add(node uint64, one *Entry) (old *Entry) {
	e.mu.Lock()
	defer e.mu.Unlock()
	to := &e.files
	if one.Info.Dir {
		to = &e.dirs
	}
	old = to.find(node)
	if old != nil && old.Asked > one.Asked {
		return nil
	}
	to.add(node, one)
	return old
}

// Drop forgets a node.
func (e *Entries) Drop(node uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.files.drop(node)
	e.dirs.drop(node)
}

// generations holds the last generationSize entries that were used, and at most as many more.
type generations struct{ recent, older map[uint64]*Entry }

const generationSize = 5000

func (g *generations) find(node uint64) *Entry {
	if one := g.recent[node]; one != nil {
		return one
	}
	one := g.older[node]
	if one != nil {
		g.add(node, one)
	}
	return one
}

func (g *generations) add(node uint64, one *Entry) {
	if len(g.recent) >= generationSize || g.recent == nil {
		g.recent, g.older = map[uint64]*Entry{}, g.recent
	}
	g.recent[node] = one
}

func (g *generations) drop(node uint64) {
	delete(g.recent, node)
	delete(g.older, node)
}

package metastore

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"hash/crc32"
	"os"
	"slices"
	"sort"
	"strings"
)

// Position is a place in the order of changes. It means the same on all members.
type Position struct {
	Command uint64 // counts the applied commands
	Index   uint32 // of a change within its command, from 1; 0 is before the command
}

func (p Position) compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Command, other.Command), cmp.Compare(p.Index, other.Index))
}

// The errors of [Store.Changes].
var (
	ErrChangesDropped = errors.New("the changes after that position are no longer kept")
	ErrNoSuchPosition = errors.New("the namespace has not come to that position")
)

// feed keeps the latest changes of the namespace, in memory. Each member derives them from the commands that it applies, so a new leader
// has them already, and they cost the log nothing. They are no part of the replicated state. core.mu guards the feed.
//
// It has every change after floor. [editor.recordChange] adds them, and a file carries them over a restart.
type feed struct {
	*core
	file    string   // see [feedName]
	most    int      // 0: nothing is recorded
	changes []Change // a ring, in order from first on
	first   int
	floor   Position
	applied chan struct{} // closed after the next batch of commands

	dirs map[int64]*Directory // as they are now; with each one, all above it

	// Of the command that is being applied:
	last       Position // zero: there is none
	fromSource bool
}

func (f *feed) at(i int) *Change { return &f.changes[(f.first+i)%len(f.changes)] }

func (f *feed) add(c Change) {
	if len(f.changes) < f.most {
		f.changes = append(f.changes, c)
		return
	}
	f.floor, f.changes[f.first] = f.changes[f.first].At, c
	f.first = (f.first + 1) % len(f.changes)
}

// wake notifies those who wait for changes.
func (f *feed) wake() {
	if f.applied != nil {
		close(f.applied)
	}
	f.applied = make(chan struct{})
}

// replaceState drops the changes if a new state is at another command than the last one was.
func (f *feed) replaceState(before, now state) {
	if f.dirs = nil; f.applied == nil || before.commands != now.commands {
		f.changes, f.first, f.floor = nil, 0, now.feedEnd()
	}
	f.wake()
}

func (st state) feedEnd() Position { return Position{Command: st.commands + 1} }

// FeedEnd returns the position after all changes so far.
func (f *feed) FeedEnd() Position {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.feedEnd()
}

// Changes returns up to limit changes after a position, and the position to go on from. If they are fewer, more is closed when there
// may be others.
func (f *feed) Changes(after Position, limit int) (changes []Change, next Position, more <-chan struct{}, err error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	end := f.state.feedEnd()
	switch {
	case f.closed:
		return nil, after, nil, os.ErrClosed
	case after.compare(end) > 0:
		return nil, after, nil, ErrNoSuchPosition
	case after.compare(f.floor) < 0 || f.most == 0:
		return nil, after, nil, ErrChangesDropped
	}
	for i := sort.Search(len(f.changes), func(i int) bool { return f.at(i).At.compare(after) > 0 }); i < len(f.changes); i++ {
		if changes = append(changes, *f.at(i)); len(changes) == limit {
			return changes, f.at(i).At, nil, nil
		}
	}
	return changes, end, f.applied, nil
}

// ChangeKind says what has happened to a name.
type ChangeKind uint8

// The numbers are those of the wire. Do not reorder.
const (
	Created           ChangeKind = iota + 1
	Written                      // the name has other contents
	Removed                      // with all below it
	Renamed                      // it replaces what had the new name
	AttributesChanged            // mode, owner, group, access control list, or a file's time of modification
)

// Change is one change of a name. A file counts only from when it is complete.
type Change struct {
	At         Position
	Time       int64 // of its command
	Length     int64
	Entry      Place
	From       Place // of a rename
	Kind       ChangeKind
	Dir        bool
	Populated  bool // the directory has known entries
	FromSource bool // it was found in the UFS
}

// Place is a name in a directory.
type Place struct {
	In   *Directory
	Name string
}

// Path returns the path of the name.
func (p Place) Path() string { return ChildPath(p.In.Path, p.Name) }

// Directory is the path and the permissions that a directory had at the time of a change. It is never modified.
type Directory struct {
	Parent       *Directory // nil for the root
	Path         string
	Name         string
	Owner, Group string
	Mode         uint32
	ACL          []ACLEntry
}

// Chain is [Store.Chain] as it was then, with only what permissions depend on.
func (d *Directory) Chain() (chain []Inode) {
	for ; d != nil; d = d.Parent {
		chain = append(chain, Inode{Name: d.Name, Dir: true, Completed: true, Owner: d.Owner, Group: d.Group, Mode: d.Mode, ACL: d.ACL})
	}
	slices.Reverse(chain)
	return chain
}

const mostDirectories = 4096 // that the feed has at hand

// begin starts to record the changes of a command, and end stops it.
func (f *feed) begin(number uint64, c command) {
	if f.most == 0 {
		return
	}
	set, sets := c.(SetAttribute)
	_, loads := c.(LoadEntries)
	f.last, f.fromSource = Position{Command: number}, loads || sets && set.FromSource
	if len(f.dirs) > mostDirectories {
		f.dirs = nil
	}
}

func (f *feed) end() { f.last = Position{} }

// outdate is called when a directory gets another path or other permissions.
func (f *feed) outdate(n *Inode) {
	if n.Dir && f.dirs[n.ID] != nil {
		f.dirs = nil
	}
}

// directory returns nil if no path leads to the directory.
func (t *editor) directory(id int64) *Directory {
	f := &t.s.feed
	if d := f.dirs[id]; d != nil || nameless(id) {
		return d
	}
	n := t.inode(id)
	if n == nil {
		return nil
	}
	d := &Directory{Path: "/", Name: n.Name, Owner: n.Owner, Group: n.Group, Mode: n.Mode, ACL: n.ACL}
	if id != RootID {
		if d.Parent = t.directory(n.ParentID); d.Parent == nil {
			return nil
		}
		d.Path = ChildPath(d.Parent.Path, n.Name)
	}
	if f.dirs == nil {
		f.dirs = map[int64]*Directory{}
	}
	f.dirs[id] = d
	return d
}

// shownAt returns where the feed shows an inode; the zero Place if it does not.
func (t *editor) shownAt(n *Inode) Place {
	if n == nil || !n.Completed || t.s.feed.last.Command == 0 {
		return Place{}
	}
	if d := t.directory(n.ParentID); d != nil && !t.inSnapshot(d.Path) {
		return Place{d, n.Name}
	}
	return Place{}
}

// inSnapshot reports whether a directory is part of a snapshot. The feed shows only that a snapshot comes and goes: its entries would
// push out the changes of all other trees.
func (t *namespace) inSnapshot(dir string) bool {
	return strings.HasPrefix(dir, snapshotDir+"/") && strings.HasPrefix(t.s.mounts.nearest(dir).UFS, snapshotScheme)
}

// recordChange tells the feed that an inode has come (old is nil), gone (now is nil), moved or changed in its place.
func (t *editor) recordChange(old, now *Inode) {
	f := &t.s.feed
	if f.most == 0 {
		return
	}
	kind := changeOf(old, now)
	if kind == 0 {
		return
	}
	from, to := t.shownAt(old), t.shownAt(now)
	if old != nil {
		f.outdate(old)
	}
	switch {
	case from.In == nil && to.In == nil:
	case to.In == nil:
		f.record(Change{Kind: Removed, Entry: from, Time: t.header.Time}, old)
	case from.In == nil:
		f.record(Change{Kind: Created, Entry: to, Time: t.header.Time}, now)
	case kind == Renamed:
		f.record(Change{Kind: kind, Entry: to, From: from, Time: t.header.Time}, now)
	default:
		f.record(Change{Kind: kind, Entry: to, Time: t.header.Time}, now)
	}
}

// changeOf returns 0 for a change that the feed leaves out.
func changeOf(old, now *Inode) ChangeKind {
	switch {
	case old == nil:
		return Created
	case now == nil:
		return Removed
	case old.ParentID != now.ParentID || old.Name != now.Name:
		return Renamed
	case !now.Dir && (old.ID != now.ID || old.Completed != now.Completed || old.Length != now.Length):
		return Written
	case old.ID != now.ID, old.Mode != now.Mode, old.Owner != now.Owner, old.Group != now.Group, !slices.Equal(old.ACL, now.ACL),
		!now.Dir && old.ModTime != now.ModTime:
		return AttributesChanged
	}
	return 0
}

// record adds a change. If its command has just removed the name to make room, the two are one change: the name was never free.
func (f *feed) record(c Change, n *Inode) {
	c.Dir, c.Populated, c.Length, c.FromSource = n.Dir, n.Children > 0, n.Length, f.fromSource
	if f.last.Index > 0 && (c.Kind == Created && !c.Dir || c.Kind == Renamed) {
		if last := f.at(len(f.changes) - 1); last.Kind == Removed && last.Dir == c.Dir && last.Entry.Path() == c.Entry.Path() {
			if c.At = f.last; c.Kind == Created {
				c.Kind = Written
			}
			*last = c
			return
		}
	}
	f.last.Index++
	c.At = f.last
	f.add(c)
}

// feedName is the file that holds the feed from Close to the next Open. After a crash there is none, and the feed begins at the last flush.
const feedName = "changes"

// savedFeed is the contents of that file, before its checksum. Directories are numbered from 1, each after its parent.
type savedFeed struct {
	State   [3]uint64 // that it belongs to
	Floor   Position
	Dirs    []savedDirectory
	Changes []savedChange
}

type savedDirectory struct {
	Directory Directory
	Parent    int
}

type savedChange struct {
	Change   Change
	In, From int
}

func (st state) identity() [3]uint64 { return [3]uint64{st.commands, st.sum.low, st.sum.high} }

// saveFeed is called by Close.
func (f *feed) saveFeed() {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.most == 0 {
		return
	}
	saved, numbers := savedFeed{State: f.state.identity(), Floor: f.floor}, map[*Directory]int{}
	var number func(*Directory) int
	number = func(d *Directory) int {
		if d != nil && numbers[d] == 0 {
			flat := savedDirectory{*d, number(d.Parent)}
			flat.Directory.Parent = nil
			saved.Dirs = append(saved.Dirs, flat)
			numbers[d] = len(saved.Dirs)
		}
		return numbers[d]
	}
	for i := range f.changes {
		flat := savedChange{*f.at(i), number(f.at(i).Entry.In), number(f.at(i).From.In)}
		flat.Change.Entry.In, flat.Change.From.In = nil, nil
		saved.Changes = append(saved.Changes, flat)
	}
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(saved)
	if err == nil {
		err = os.WriteFile(f.file, binary.BigEndian.AppendUint32(b.Bytes(), crc32.ChecksumIEEE(b.Bytes())), 0o600)
	}
	if err != nil {
		f.options.Log.Warn("cannot save the latest changes: watchers cannot resume from before now", "err", err)
	}
}

// loadFeed is called by Open. It ignores a file that is damaged, or belongs to another state.
func (f *feed) loadFeed() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.most == 0 {
		return
	}
	b, _ := os.ReadFile(f.file)
	os.Remove(f.file)
	end := len(b) - crc32.Size
	if end < 0 || crc32.ChecksumIEEE(b[:end]) != binary.BigEndian.Uint32(b[end:]) {
		return
	}
	var saved savedFeed
	if gob.NewDecoder(bytes.NewReader(b[:end])).Decode(&saved) != nil || saved.State != f.state.identity() {
		return
	}
	dirs := []*Directory{nil}
	for _, d := range saved.Dirs {
		d.Directory.Parent = dirs[d.Parent]
		dirs = append(dirs, &d.Directory)
	}
	f.floor = saved.Floor
	for _, c := range saved.Changes {
		c.Change.Entry.In, c.Change.From.In = dirs[c.In], dirs[c.From]
		f.add(c.Change)
	}
}

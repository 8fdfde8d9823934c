package metastore

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"syscall"
)

// A command with [Header.Wait] changes the namespace only after the UFS has changed, so a refusal leaves both as they were. Until
// then a record holds it, and other commands on its names are turned away with a [HeldError]. So it is still possible at the end.

// planner is a command that can be held.
type planner interface {
	command
	// plan changes nothing. It fails if apply would, and returns nil if the UFS has nothing to do.
	plan(*tree) (*Record, error)
}

// HeldError says that a command was not applied, and can be proposed again when a record no longer holds another one.
type HeldError struct {
	Seq  uint64
	Wait bool // of the command, see [Header.Wait]
}

func (e *HeldError) Error() string {
	return fmt.Sprintf("the path is being changed in the under file system (record %d)", e.Seq)
}

func (e *HeldError) Unwrap() error { return syscall.EBUSY }

// Plan is what the UFS has to do before a [CreateDirectory], [Rename], [Delete] or [CompleteFile] is applied; nil if nothing. Its error
// is that of the command.
func (s *Store) Plan(c any) (r *Record, err error) {
	err = s.read(func(t *tree) error {
		if p, ok := c.(planner); ok {
			t.begin(p.head())
			r, err = p.plan(t)
		}
		return err
	})
	return r, err
}

// hold decides whether a command is applied now: it is if both results are nil.
func (t *tree) hold(c command) (*Result, error) {
	for _, seq := range t.log().held {
		r := t.log().records[seq]
		if r.OpID != (OpID{}) && r.OpID == t.header.OpID {
			return &Result{Held: seq}, nil
		}
		if t.disturbs(c, r) {
			return nil, &HeldError{Seq: seq, Wait: t.header.Wait}
		}
	}
	if err := t.guardUploads(c); err != nil {
		return nil, err
	}
	p, ok := c.(planner)
	if !ok || !t.header.Wait || !t.logging() {
		return nil, nil
	}
	r, err := p.plan(t)
	if err != nil || r == nil || r.Copies || t.changedBefore(r) {
		return nil, nil // apply has the same error
	}
	if u := t.log().recordOf(r.File, Upload); u != nil && r.Upload != "" {
		t.endRecord(u)
	}
	if patch, is := c.(PatchFile); is {
		t.attachEarly(patch, r.File)
	}
	r.Held, r.OpID = string(encode(c)), t.header.OpID
	if r.Seq = newest; t.log().of(r.Mount).blocker(r, t.s.state.format) == 0 && (r.Kind != Put || r.Claimed()) { // it starts at once: that saves an entry
		r.Token, r.Tried = cmp.Or(r.Token, "held"), true
	}
	t.appendRecord(r)
	return &Result{Held: r.Seq}, nil
}

// changedBefore says whether a record moves or removes what the UFS has not got yet. The two are better merged than waited for.
func (t *tree) changedBefore(r *Record) bool {
	if !r.Destructive() {
		return false
	}
	m, name := t.log().of(r.Mount), r.Name
	if r.Kind == Move {
		name = r.From
	}
	for _, set := range []seqs{m.at[name], m.below[name]} {
		for _, seq := range set {
			if kind := m.records[seq].Kind; kind == Put || kind == Mkdir || kind == Move && m.records[seq].Park != NotParked {
				return true
			}
		}
	}
	return false
}

// disturbs says whether a command could make that of a held record impossible, or the other way round.
func (t *tree) disturbs(c command, r *Record) bool {
	paths, trees := changedPaths(c)
	paths = append(paths, t.pathsOfFile(c)...)
	if c, ok := c.(SetWithholding); ok {
		if n, p := t.withheld(c.File); n != nil {
			paths = append(paths, p)
		}
	}
	u := t.log().recordOf(r.File, Upload)
	follows := u != nil && u.Binding != ToName
	if c, ok := c.(Link); ok && (r.IsCopy() || follows) { // which gives new bytes to only one name
		paths = append(paths, t.pathsOfFile(PatchFile{Number: c.Number})...)
	}
	root := t.s.mounts.byID(r.Mount).Path
	if d, ok := c.(Delete); ok && r.Doubted && r.Kind == Put && path.Clean(d.Path) == ChildPath(root, r.Name) {
		return false // the writer takes its incomplete file away
	}
	for _, held := range t.heldPaths(r) {
		for _, p := range paths {
			if p = path.Clean(p); inside(p, held) || trees && inside(held, p) {
				return true
			}
		}
	}
	return false
}

// heldPaths are those of the names of a held record, and that of its file if it completes an upload under another key.
func (t *tree) heldPaths(r *Record) (paths []string) {
	for _, name := range r.Names() {
		paths = append(paths, ChildPath(t.s.mounts.byID(r.Mount).Path, name))
	}
	if u := t.log().recordOf(r.File, Upload); u != nil && u.Binding != ToName {
		paths = append(paths, t.pathsOfFile(PatchFile{Number: u.Early})...)
	}
	return paths
}

// changedPaths are the paths that a command changes; trees says that it may change what is below them too.
func changedPaths(c command) (paths []string, trees bool) {
	switch c := c.(type) {
	case CreateFile:
		return []string{c.Path}, true
	case CreateDirectory:
		return []string{c.Path}, !c.AllowExists
	case CreateSymlink:
		return []string{c.Path}, true
	case PublishFile:
		return []string{c.Path}, true
	case PutObject:
		return []string{c.Path}, true
	case AddPart:
		return []string{c.Path}, false
	case AbortMultipart:
		return []string{c.Path}, false
	case Link:
		return []string{c.Path}, true
	case CopyStored:
		if c.Path != "" {
			return []string{c.Path}, true
		}
	case CompleteFile:
		return []string{c.Path}, false
	case Delete:
		return []string{c.Path}, true
	case Rename:
		return []string{c.Src, c.Dst}, true
	case AddMount:
		return []string{c.Path}, true
	case SetAttribute:
		if !c.FromSource {
			return []string{c.Path}, c.Recursive
		}
	}
	return nil, false
}

// applyHeld applies the command of a record that the UFS has followed, and remembers its result for a caller that asks again.
func (t *tree) applyHeld(r *Record, s Step) error {
	c, err := decode([]byte(r.Held))
	if err != nil {
		panic(&Damage{What: "a held command", Err: err})
	}
	switch held := c.(type) {
	case Rename:
		held.Version = s.Version
		c = held
	case CompleteFile:
		held.Persistence, held.Version, held.Weak = Persisted, s.Version, s.Weak
		c = held
	case CopyStored:
		c = copyMade{held, s}
	case PutObject:
		c = putStored{held, s.Version, s.Weak}
	case PatchFile:
		c = patchStored{held, s}
	}
	outer := t.header
	t.header, t.settling = c.head(), true
	t.header.Time = outer.Time
	result, err := c.apply(t)
	t.s.ops.remember(&t.records, &t.header, c, result, err)
	t.header, t.settling = outer, false
	return err
}

// showLanded has the namespace show the file of a put that has arrived after its writer gave it up. A change that has waited for the
// put would take the name for free.
func (a *advancing) showLanded(r *Record, s Step) {
	dir := a.walk(path.Dir(a.pathNow(r, r.Name)))
	if r.Kind != Put || dir.inode == nil {
		return
	}
	landed := Entry{Name: path.Base(r.Name), Length: r.Length, ModTime: r.ModTime, Mode: r.Mode, Version: s.Version, Weak: s.Weak}
	load := LoadEntries{Dir: dir.path, DirID: dir.inode.ID, Entries: []Entry{landed}, BlockSize: r.BlockSize}
	_, _ = load.apply(a.tree) // it fails if the directory has become a file
}

// dropHeld gives up the command of a held record, unless nobody knows whether the UFS has followed.
func (a *advancing) dropHeld(r *Record, s Step) {
	switch u := a.log().recordOf(r.File, Upload); {
	case s.Unsure:
		doubted := *r
		doubted.Doubted = true
		a.setRecord(&doubted)
		return
	case u != nil && u.follows(): // its writer may try again
		open := *u
		open.File = 0
		a.endRecord(r)
		a.setRecord(&open)
	case r.Upload != "":
		a.setRecord(r.unheld())
	default:
		a.endRecord(r)
	}
	if !s.Stale {
		return
	}
	if a.reread(r); r.Kind == RemoveTree {
		a.markUnverified(a.pathNow(r, r.Name))
	}
}

// Unverified is the SyncTime of what a removal that failed may have taken from the UFS.
const Unverified = -1

// markUnverified has a directory, and all below it, looked up in the UFS before anybody relies on it again.
func (t *tree) markUnverified(p string) {
	mark := func(n *Inode) error {
		if marked := *n; n.Persistence == Persisted {
			marked.SyncTime = Unverified
			t.update(&marked)
		}
		return nil
	}
	if dir := t.walk(p).inode; dir != nil && dir.Dir {
		_ = errors.Join(t.eachBelow(dir, mark), mark(dir)) // which never fail
	}
}

// unverified says whether a path that is marked can be looked up in the UFS.
func (t *tree) unverified(p string) bool {
	r := t.resolve(p)
	return !r.Pending && r.Inode.Persistence == Persisted
}

// unheld is what is left of a held record that does not go on: the upload, which its writer may try to complete again, or a look at what has
// happened.
func (r *Record) unheld() *Record {
	if r.Upload != "" {
		return &Record{Seq: r.Seq, Mount: r.Mount, Kind: Upload, Name: r.Name, File: r.File, Length: r.Length, ModTime: r.ModTime, Time: r.Time, Token: r.Token, Upload: r.Upload, Receipt: r.Receipt}
	}
	return &Record{Seq: r.Seq, Mount: r.Mount, Kind: Look, Name: r.Name, From: r.From, Dir: r.Dir, Time: r.Time}
}

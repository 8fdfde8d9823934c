package metastore

import (
	"path"
	"slices"
)

// Advance says how far records of the write-back log are. A step that does not fit its record any more does nothing. The Result
// has the removed files and the touched paths.
type Advance struct {
	Header
	Steps  []Step
	Recent []RecentKey // that requests have changed since the last Advance
}

// StepKind says what has become of a record.
type StepKind uint8

// The steps. They are stored: do not reorder.
const (
	Claim    StepKind = iota + 1 // it starts under Token, unless it has to wait: it is not merged any more
	Note                         // it has Upload and Receipt
	Settle                       // the UFS has followed, and has Version now
	Stall                        // it is parked; unless Unsure, the UFS has none of it and it is no longer claimed
	Drop                         // it will not happen: the namespace is to show what the UFS has. If Unsure, a held one is doubted
	Resume                       // it is no longer parked; Version and Source, if set, are what it may replace and move
	Overtake                     // a Claim that waits only for the records on its names, if the record still has the identity in Source
	Abandon                      // the UFS has none of a put: it is no longer claimed, and ends if it is superseded
	Pin                          // an early upload becomes [Pinned], unless it is displaced
)

// Step is one step of one record.
type Step struct {
	Seq             uint64
	Kind            StepKind
	Token           string
	Upload, Receipt string
	Version, Source string
	Weak            bool
	Copied          bool // what is moved is, or may in part be, under both names
	Stale           bool // the UFS has something else at the names than the namespace
	Unsure          bool // the UFS may have followed
	Park            Park
	Reason          string
	Described       int64 // of a Settle: see [Inode.Described]
}

// Encode is the command as the log holds it.
func (c Advance) Encode() []byte { return encode(c) }

func (c Advance) name() string { return "advance" }

func (c Advance) apply(t *tree) (*Result, error) {
	t.rememberKeys(c.Recent)
	a := advancing{tree: t}
	for _, s := range c.Steps {
		if r := t.log().records[s.Seq]; r != nil {
			a.step(r, s)
		}
	}
	return &Result{Touched: a.touched}, nil
}

// advancing is an Advance under way.
type advancing struct {
	*tree
	touched []string
}

func (a *advancing) step(r *Record, s Step) {
	next := *r
	switch ours := r.Token == s.Token; {
	case (s.Kind == Claim || s.Kind == Overtake) && !(r.Tried && r.Claimed()):
		if a.mayStart(r, s) && !a.awaitsClose(r) && (r.Park == NotParked || !r.Destructive()) {
			if next.Tried = true; !r.Claimed() {
				next.Token = s.Token
			}
			a.setRecord(&next)
		}
	case s.Kind == Note && ours:
		next.Upload, next.Receipt = s.Upload, s.Receipt
		a.setRecord(&next)
	case s.Kind == Settle && ours && r.Claimed():
		a.settle(r, s)
		a.forgetRelogged(r)
	case s.Kind == Stall && ours && r.Held == "":
		if next.Park, next.Reason = s.Park, s.Reason; !s.Unsure {
			next.Token, next.Upload, next.Receipt = "", "", ""
			next.Tried = !r.Copies || s.Copied
		}
		a.setRecord(&next)
		a.mergeNext(r.Seq)
		a.dropNeedless(r.Seq)
	case s.Kind == Abandon && ours && r.Kind == Put && r.Held == "":
		a.abandon(r)
	case s.Kind == Pin && ours:
		a.pin(r)
	case s.Kind == Drop && ours:
		if r.Kind == Put && r.Park != NotParked {
			a.parkRemovals(r)
		}
		a.drop(r, s)
		a.forgetRelogged(r)
	case s.Kind == Resume && r.Park != NotParked:
		next.Park, next.Reason, next.Restored = NotParked, "", false
		if s.Version != "" {
			next.Over = Stored{Version: s.Version}
		}
		if s.Source != "" {
			next.Source = Stored{Version: s.Source}
		}
		next.Unchecked = r.Unchecked || r.Kind == Move && (s.Source != "" || r.Copies && r.Park == Conflict)
		a.setRecord(&next)
	}
}

// mayStart reports whether the order of the log allows a Claim or an Overtake.
func (a *advancing) mayStart(r *Record, s Step) bool {
	m := a.log().of(r.Mount)
	if s.Kind == Overtake {
		return r.identity() == s.Source && m.overtakerBlocker(r) == 0
	}
	return m.blocker(r, a.s.state.format) == 0
}

// settle ends a record, or leaves of it the removal of the old name.
func (a *advancing) settle(r *Record, s Step) {
	rest := &Record{Seq: r.Seq, Mount: r.Mount, Kind: Remove, Client: r.Client, Time: r.Time, Restored: r.Restored && !r.Older}
	switch {
	case r.Kind == Move && r.Dir && s.Copied && !r.Copied:
		rest.Kind, rest.Name, rest.From, rest.Dir, rest.Copies, rest.Copied = Move, r.Name, r.From, true, true, true
	case r.Kind == Move && !r.Dir && s.Copied, r.Kind == Put && r.Source.Version != "":
		rest.Name, rest.Over = r.From, Stored{Version: r.Source.Version}
	default:
		rest = nil
	}
	if a.endRecord(r); rest != nil {
		a.setRecord(rest.parkedIfRestored())
	}
	switch {
	case r.Held != "":
		a.touch(r)
		if a.applyHeld(r, s) != nil {
			s.Stale = true
			a.showLanded(r, s)
		}
	case r.Kind == Mkdir:
		if a.inode(r.File) != nil {
			a.persistUp(r.File)
		}
	case r.Kind == Put:
		a.notePersisted(r, s)
		a.rebaseOn(r)
		a.noteVersion(r, s.Version)
	case !r.Dir && (r.Kind == Move || r.Kind == Attributes) && s.Version != "":
		a.noteVersion(r, s.Version)
	}
	a.noteDescribed(r, s)
	a.settleEarly(r)
	if r.Kind == Move && r.Unchecked && !r.Dir {
		a.forgetMoved(r)
	}
	if s.Stale || r.Kind == Move && r.Unchecked {
		a.reread(r)
	}
}

// forgetMoved forgets a file of which another program's version was moved: length and cached bytes are not that version's.
func (a *advancing) forgetMoved(r *Record) {
	for _, seq := range slices.Clone(a.log().byFile[r.File].after(r.Seq)) {
		if later := *a.log().records[seq]; later.Kind == Move && later.File == r.File {
			later.Unchecked = true
			a.setRecord(&later)
		}
	}
	a.forgetUnstored(r)
}

// parkRemovals parks the removals that have waited for a put which is dropped. One of them may be that of the only older copy.
func (a *advancing) parkRemovals(put *Record) {
	for _, seq := range slices.Clone(a.log().of(put.Mount).all.after(put.Seq)) {
		r := *a.log().records[seq]
		if r.rank() == removalRank && r.Client == put.Client && r.mergeable() && r.Park == NotParked && r.Over.File != put.File {
			r.Park, r.Reason = Unreplaced, a.pathNow(put, put.Name)+" was written before this removal, and has been dropped"
			a.setRecord(&r)
		}
	}
}

func (t *logWriter) notePersisted(r *Record, s Step) {
	old := t.inode(r.File)
	if old == nil {
		return
	}
	n := *old
	n.Version, n.Weak, n.Outdated, n.Patched, n.Withheld = s.Version, s.Weak, "", false, false
	n.Edit = NoEdit
	if n.Symlink == "" || s.Described != 0 {
		n.Persistence, n.SyncTime = Persisted, t.header.Time
		t.persistUp(n.ParentID)
	}
	t.update(&n)
}

// noteVersion tells later records, and the namespace, which version a record has left of its file.
func (t *logWriter) noteVersion(r *Record, version string) {
	for _, seq := range slices.Clone(t.log().byFile[r.File].after(r.Seq)) {
		later := *t.log().records[seq]
		for _, s := range []*Stored{&later.Over, &later.Source} {
			if s.File == r.File {
				s.Version = version
			}
		}
		t.setRecord(&later)
	}
	if n := t.inode(r.File); n != nil && n.Version != "" && n.Version != version && version != "" {
		same := *n
		same.Version = version
		t.update(&same)
	}
	if n := t.walk(t.pathNow(r, r.Name)).inode; n != nil && n.Outdated == awaiting(r.File) && !t.changingAfter(r) {
		known := *n
		known.Outdated = version
		t.update(&known)
	}
}

func (t *logWriter) changingAfter(r *Record) bool {
	return slices.ContainsFunc(t.log().byFile[r.File].after(r.Seq), func(seq uint64) bool { return t.log().records[seq].File == r.File })
}

// dropNeedless drops a parked put whose file has been replaced or removed, unless something waits for it with reason.
func (a *advancing) dropNeedless(seq uint64) {
	r := a.log().records[seq]
	if r == nil || r.Kind != Put || r.Claimed() || r.From != "" || a.reliedOn(r) {
		return
	}
	if n := a.inode(r.File); n != nil {
		if _, named := a.pathOf(n); named {
			return
		}
	}
	if !a.changingAfter(r) && a.log().of(r.Mount).nameNow(r.Name, r.Seq) == r.Name { // else an older version would be moved in its place
		a.drop(r, Step{})
		a.forgetRelogged(r)
	}
}

// drop takes a record out of the log, with the later ones about its file, and takes back what the namespace has of them.
func (a *advancing) drop(r *Record, s Step) {
	if r.Held != "" {
		a.dropHeld(r, s)
		return
	}
	if a.endRecord(r); !r.IsChange() {
		if s.Stale {
			a.reread(r)
		}
		return
	}
	if r.Upload != "" {
		orphan := r.unheld()
		orphan.File = 0 // the leader cancels it
		a.appendRecord(orphan)
	}
	if !r.Dir && (r.Kind == Put || r.Kind == Move) {
		a.noteVersion(r, r.Over.Version)
		a.passOnSource(r)
	}
	a.reread(r)
	if r.Kind != Put && r.Kind != Move && r.Kind != Mkdir || r.Copied {
		return
	}
	for _, seq := range a.log().byFile[r.File].after(r.Seq) {
		if later := a.log().records[seq]; later.File == r.File && later.Kind != RemoveTree && later.Held == "" && !later.Claimed() {
			a.drop(later, s)
			a.forgetRelogged(later)
			break
		}
	}
	a.forgetUnstored(r)
}

// forgetRelogged takes the directories above a record that has ended out of the namespace that were kept only for it, see relogDirs.
func (a *advancing) forgetRelogged(r *Record) {
	for _, name := range r.Names() {
		a.forgetReloggedAbove(r, name)
	}
}

func (a *advancing) forgetReloggedAbove(r *Record, name string) {
	root := a.s.mounts.byID(r.Mount).Path
	var emptied int64 // a directory on the way that has lost its last file
	for p := path.Dir(a.pathNow(r, name)); len(p) > len(root); p = path.Dir(p) {
		dir := a.walk(p).inode
		if dir == nil || !dir.Dir {
			continue
		}
		if dir.Persistence == NotPersisted {
			if dir.Children == 0 {
				emptied = dir.ID
			}
			continue
		}
		if dir.Persistence != ToBePersisted || a.log().recordOf(dir.ID, Mkdir) != nil || a.log().of(r.Mount).locate(relative(p, root)).changesBelow {
			return
		}
		for _, id := range []int64{emptied, dir.ID} {
			a.forgetUnstored(&Record{Mount: r.Mount, Kind: Mkdir, File: id})
		}
	}
}

// forgetUnstored takes the inode of a dropped record out of the namespace. A directory stays for what only the cache has in it.
func (a *advancing) forgetUnstored(r *Record) {
	old := a.inode(r.File)
	if old == nil {
		return
	}
	p, named := a.pathOf(old)
	switch {
	case !named && !old.Dir:
		n := *old
		n.Persistence, n.Version, n.Outdated = NotPersisted, "", r.Over.Version
		a.update(&n)
		return
	case !named || !old.Dir && r.Kind == Move && !a.isStored(old):
		return // only an earlier version was to be moved
	case old.Dir && (&loading{tree: a.tree}).holdsOwn(old, p):
		(&loading{tree: a.tree}).prune(old)
		a.relogDirs(r.Mount, p)
	default:
		a.discard(old)
		a.touchDir(old.ParentID, -1)
	}
	a.unload(old.ParentID)
	a.touched = append(a.touched, p)
	// A directory above that is only here was kept for this inode alone, and would hide the one that the UFS has.
	if dir := a.inode(old.ParentID); dir.Persistence == NotPersisted && dir.Children == 0 && dir.MountID == 0 && dir.ID != RootID {
		a.forgetUnstored(&Record{Mount: r.Mount, Kind: Mkdir, File: dir.ID})
	}
}

// relogDirs lets a directory count as one that the UFS is to get, if records will put something into it.
func (a *advancing) relogDirs(mount int64, p string) {
	if a.log().of(mount).locate(relative(p, a.s.mounts.byID(mount).Path)).changesBelow {
		dir := *a.walk(p).inode
		dir.Persistence = ToBePersisted
		a.update(&dir)
	}
}

// reread has the names of a record read from the UFS again, with all below them.
func (a *advancing) reread(r *Record) {
	for _, name := range r.places() {
		p := a.pathNow(r, name)
		a.unloadAround(p)
		if moved := path.Dir(a.pathNow(r, name+"/x")); moved != p { // a later record moves the name itself
			a.unloadAround(moved)
			a.touched = append(a.touched, moved)
		}
	}
	a.touch(r)
}

func (a *advancing) unloadAround(p string) {
	if above := a.walk(path.Dir(p)).deepest; above.Dir {
		a.unload(above.ID)
	}
	if n := a.walk(p).inode; n != nil && n.Dir {
		a.unload(n.ID)
		_ = a.eachBelow(n, func(below *Inode) error { // which never fails
			if below.Dir {
				a.unload(below.ID)
			}
			return nil
		})
	}
}

func (a *advancing) touch(r *Record) {
	for _, name := range r.places() {
		a.touched = append(a.touched, a.pathNow(r, name))
	}
}

// A put that has started merges with nothing. But a large one takes long, so the leader stops it if its file is removed or replaced, and says
// so by the step [Abandon].

// SupersededBy returns the later record that makes a running put needless, or nil.
func (s *Store) SupersededBy(put *Record) (later *Record) {
	s.peek(func(t *tree) {
		later = t.supersededBy(put)
	})
	return later
}

func (t *logWriter) supersededBy(p *Record) *Record {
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
func (t *logWriter) hasSuccessor(p, removal *Record) bool {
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

func (t *logWriter) abandon(r *Record) {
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

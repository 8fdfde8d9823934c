package metastore

import (
	"cmp"
	"path"
	"slices"
)

// Two records on one name become one if neither is claimed, and nothing between them touches the names of the later one:
//
//	put or remove, put     the newer put, with the older time and place in the log
//	put, attributes        the put with those
//	put, move              a put at the new name, which then removes the old object if there is one
//	put, remove            the removal of what the put would have replaced, if anything
//	mkdir, remove          nothing
//	mkdir, move            the directory and its content are made at the new name
//	move, move or remove   one move, or the removal of the old name
//	move, move back        the removal of what was copied already, if anything
//
// An [Edit] in a folder merges only with later edits and attributes, unless it is parked.
//
// A merge keeps the order of the log. The put takes the earlier place, unless it would overtake what it has to wait for. Then it takes the
// later place, unless something between waits for it. If neither will do, both records stay.

// mostMerged bounds the records that one command rewrites or cancels below a directory.
const mostMerged = 4096

func (r *Record) mergeable() bool { return r != nil && !r.Claimed() && r.Held == "" }

// merge merges a record with the one before it on its name, if it can.
func (t *logWriter) merge(r *Record) {
	m := t.log().of(r.Mount)
	name := r.Name
	if r.Kind == Move {
		name = r.From
	}
	p := m.records[m.at[name].before(r.Seq).last()]
	if !r.mergeable() || !p.mergeable() || p.Name != name || p.Copied || r.Copied || t.awaitsClose(r) {
		return
	}
	if r.Kind == Move && m.lastTouching(r.Name, r.Seq) > p.Seq {
		return
	}
	if p.Park == Conflict {
		defer t.showOthers(p)
	}
	if p.Kind == Mkdir && r.Kind == Move {
		t.makeElsewhere(p, r)
		return
	}
	if m.lastTouching(name, r.Seq) != p.Seq || p.Dir != r.Dir {
		return
	}
	switch [2]RecordKind{p.Kind, r.Kind} {
	case [2]RecordKind{Put, Put}, [2]RecordKind{Remove, Put}:
		t.putNewer(p, r)
	case [2]RecordKind{Put, Attributes}, [2]RecordKind{Attributes, Attributes}:
		t.putAttributes(p, r)
	case [2]RecordKind{Put, Move}:
		t.putElsewhere(p, r)
	case [2]RecordKind{Put, Remove}:
		t.cancelPut(p, r)
	case [2]RecordKind{Mkdir, Remove}:
		t.endRecord(p)
		t.endRecord(r)
	case [2]RecordKind{Move, Move}:
		t.moveOnce(p, r)
	case [2]RecordKind{Move, Remove}:
		t.removeUnmoved(p, r)
	}
}

// showOthers has the namespace learn what another program has put under the name of a record, if the record has left that name.
func (t *logWriter) showOthers(p *Record) {
	if now := t.log().records[p.Seq]; now == nil || now.Name != p.Name {
		if dir := t.walk(path.Dir(t.pathNow(p, p.Name))).deepest; dir.Dir {
			t.unload(dir.ID)
		}
	}
}

// mergeNext merges a record that is no longer claimed with those that came on its name meanwhile.
func (t *logWriter) mergeNext(seq uint64) {
	for p := t.log().records[seq]; p != nil; {
		later := t.log().of(p.Mount).at[p.Name].after(seq)
		if len(later) == 0 {
			return
		}
		t.merge(t.log().records[later[0]])
		now := t.log().records[seq]
		if now == p {
			return
		}
		p = now
	}
}

// follows says whether no record lies between two.
func (t *logWriter) follows(p, r *Record) bool {
	return t.log().of(r.Mount).all.before(r.Seq).last() == p.Seq
}

// overtakes reports whether a put would break the order of the log in the place of an earlier record.
func (t *logWriter) overtakes(put, p *Record) bool {
	switch format := t.s.state.format; {
	case t.follows(p, put):
		return false
	case format < pointerFormat:
		return !put.rank().written()
	case !put.rank().written() && p.rank() < put.rank() && p.File != put.File: // what lies between may wait only for the older version
		return true
	default:
		return t.log().of(p.Mount).rankBlocker(put, format) > p.Seq
	}
}

// mayMoveBack reports whether the put p can take the place of a later one without being overtaken by what waits for that rank.
func (t *logWriter) mayMoveBack(p, put *Record) bool {
	for above := put.rank() + 1; above < removalRank; above++ {
		if t.log().of(p.Mount).lastOf(rankKey{above, false, ""}, put.Seq, true) > p.Seq {
			return false
		}
	}
	return p.From == "" && p.Seq >= t.s.state.log.lastRemoval
}

func (t *logWriter) putNewer(p, r *Record) {
	if r.From != "" || p.mustEdit() && r.Edit == NoEdit {
		return
	}
	if t.overtakes(r, p) {
		t.skipOlder(p, r)
		return
	}
	one := *r
	one.Seq, one.Time, one.Over, one.From, one.Source, one.Placed = p.Seq, p.Time, p.Over, p.From, p.Source, p.Placed
	one.Edit = p.Edit.then(r.Edit)
	one.AfterRemoval = p.AfterRemoval || p.Kind == Remove && t.s.state.format >= ownersFormat
	if p.Kind == Put && p.Park != BytesLost {
		one.Park, one.Reason, one.Restored = p.Park, p.Reason, p.Restored
	}
	if p.Client != r.Client && t.reliedOn(p) {
		return // the removals of the first client would no longer wait for it
	}
	if st := &t.s.state.log; p.Kind == Remove {
		st.guarded = max(st.guarded, p.Seq-1)
	}
	t.setMerged(&one, p, r)
}

// setMerged has a put stand for two records. It has the number of one of them.
func (t *logWriter) setMerged(one, p, r *Record) {
	if since := min(p.Since(), r.Since()); since < one.Seq && t.s.state.format >= pointerFormat {
		one.First = since
	}
	t.setRecord(one)
	if one.Seq == p.Seq {
		t.endRecord(r)
	} else {
		t.endRecord(p)
	}
}

// skipAge is for how many ms of command time a version may give way to a later one. After that it is sent, or none ever would be.
const skipAge = 1000

// skipOlder drops a version of a small file that is replaced at once.
func (t *logWriter) skipOlder(p, r *Record) {
	if p.Kind != Put || p.Park != NotParked || p.Older || t.header.Time-p.Time >= skipAge ||
		p.rank() != r.rank() || !r.rank().small() || !t.mayMoveBack(p, r) {
		return
	}
	one := *r
	one.Time, one.Over, one.Edit, one.AfterRemoval = p.Time, p.Over, p.Edit.then(r.Edit), p.AfterRemoval
	t.setMerged(&one, p, r)
}

func (t *logWriter) putAttributes(p, r *Record) {
	if p.Edit != NoEdit && r.setsOwner() { // an edit keeps the owner
		return
	}
	one := *p
	one.ModTime, one.Owner, one.Group = cmp.Or(r.ModTime, p.ModTime), cmp.Or(r.Owner, p.Owner), cmp.Or(r.Group, p.Group)
	if r.HasMode {
		one.Mode, one.HasMode, one.Edit = r.Mode, true, p.Edit.then(EditMode)
	}
	t.setRecord(&one)
	t.endRecord(r)
}

func (t *logWriter) putElsewhere(p, r *Record) {
	one := *p
	one.Seq, one.Client, one.Name, one.Over, one.Placed, one.Renamed = r.Seq, r.Client, r.Name, r.Over, "", true
	if one.AfterRemoval = false; p.Edit.ofFile() {
		one.Edit = NoEdit
	}
	switch {
	case p.Edit.ofFile() && p.Park != Conflict:
		return // a put at the new name would make another file
	case p.File != r.File, p.From != "" && p.Over.Exists():
		return // a record removes one old name
	case t.keepsName(p):
		return
	case p.From == r.Name:
		one.Over, one.From, one.Source = p.Source, "", Stored{}
	case p.Over.Exists():
		one.From, one.Source = p.Name, p.Over
	}
	late := t.overtakes(&one, p)
	if t.s.state.format < pointerFormat {
		late = late && one.rank() == markerRank
	}
	if late && (one.rank() == markerRank || !t.mayMoveBack(p, &one)) || p.Client != r.Client && t.reliedOn(p) {
		return
	}
	if p.Park != BytesLost {
		one.Park, one.Reason = NotParked, ""
	}
	if !late {
		one.Seq = p.Seq
	}
	t.setMerged(&one, p, r)
	t.merge(&one)
}

func (t *logWriter) cancelPut(p, r *Record) {
	if p.From == "" && !p.mustEdit() && !t.reliedOn(p) {
		t.removeInstead(p, r)
	}
}

// removeInstead ends a put, and has the removal of its file take what it would have replaced.
func (t *logWriter) removeInstead(p, r *Record) {
	t.endRecord(p)
	rest := *r
	if rest.Over = p.Over; rest.Over.Exists() {
		t.setRecord(&rest)
	} else {
		t.endRecord(r)
	}
}

// reliedOn says whether a later record may remove something because this one replaces it, while the next replacement is still on its
// way. Checkpoints that rotate faster than the UFS takes them would leave it empty if such a record were canceled.
func (t *logWriter) reliedOn(p *Record) bool {
	if t.precedesOldPointer(p) {
		return true
	}
	if p.Seq > t.s.state.log.guarded {
		return false
	}
	return p.Park == NotParked || t.precedesRotation(p) // few are parked, so only for those it pays to look closely
}

// precedesOldPointer reports whether a small file waits for a large put, and has a later version in the log. The earlier version may name the
// large file, and would be stored without it.
func (t *logWriter) precedesOldPointer(p *Record) bool {
	if p.rank() != dataRank || t.s.state.format < pointerFormat {
		return false
	}
	m := t.log().of(p.Mount)
	outdated := func(seq uint64) bool { return m.at[m.records[seq].Name].last() > seq }
	return slices.ContainsFunc([]rank{pointerRank, commitRank}, func(small rank) bool {
		later := m.ranked[rankKey{small, true, p.Client}].after(p.Seq)
		return slices.ContainsFunc(later[:min(len(later), mostExamined)], outdated)
	})
}

// precedesRotation reports whether the client of a record has removed another name since, and something new has come after that.
func (t *logWriter) precedesRotation(p *Record) bool {
	m, removed := t.log().of(p.Mount), false
	for _, seq := range m.all.after(p.Seq) {
		r := m.records[seq]
		if removed && (r.Kind == Put || r.Kind == Move) {
			return true
		}
		removed = removed || r.Destructive() && r.Client == p.Client && r.Name != p.Name && r.From != p.Name
	}
	return false
}

func (t *logWriter) moveOnce(p, r *Record) {
	if p.File != r.File || p.Over.Exists() || p.Restored && p.From != r.Name {
		return
	}
	one := *p
	one.Park, one.Reason = NotParked, ""
	switch partly := p.Copies && (p.Tried || p.Older); {
	case p.From == r.Name && partly:
		one.Name, one.From, one.Copied, one.Restored = p.From, p.Name, true, false
		t.setRecord(&one)
	case p.From == r.Name:
		t.endRecord(p)
		t.noteVersion(r, p.Source.Version)
	case partly || p.Park == NotParked && (p.Dir || !t.follows(p, r)):
		return
	default:
		one.Name, one.Over = r.Name, r.Over
		t.setRecord(&one)
	}
	t.endRecord(r)
}

func (t *logWriter) removeUnmoved(p, r *Record) {
	if p.Dir || p.Over.Exists() || p.Restored || t.reliedOn(p) || t.log().of(p.Mount).lastTouching(p.From, r.Seq) != p.Seq || !t.isLast(r) {
		return
	}
	rest := *r
	rest.Name, rest.Over = p.From, p.Source
	t.endRecord(p)
	t.setRecord(&rest)
}

func (t *logWriter) isLast(r *Record) bool { return t.log().of(r.Mount).all.last() == r.Seq }

// makeElsewhere has a new directory made under the name that it is moved to. A UFS that moves it in one step does that instead: there
// it then appears whole.
func (t *logWriter) makeElsewhere(p, r *Record) {
	m := t.log().of(p.Mount)
	within := append(seqs{p.Seq}, m.below[p.Name].before(r.Seq).after(p.Seq)...)
	if p.File != r.File || r.Over.Exists() || !r.Copies && p.Park == NotParked || len(within) > mostMerged {
		return
	}
	for dir := parentName(p.Name); dir != ""; dir = parentName(dir) {
		if m.at[dir].before(r.Seq).last() > p.Seq {
			return
		}
	}
	if p.Park == NotParked && m.supersedes(within) {
		return
	}
	renamed := func(name string) string {
		if name != "" && inside(name, r.From) {
			return r.Name + name[len(r.From):]
		}
		return name
	}
	t.endRecord(r)
	for _, seq := range within {
		moved := *t.log().records[seq]
		moved.Name, moved.From = renamed(moved.Name), renamed(moved.From)
		if seq == p.Seq {
			moved.Park, moved.Reason = NotParked, ""
		}
		t.setRecord(&moved)
	}
}

// supersedes says whether one of some records takes away what another brings. Under a new name, that would never have been there.
func (m *mountLog) supersedes(some seqs) bool {
	brought := map[string]bool{}
	for _, seq := range some {
		r := m.records[seq]
		if r.Kind != Attributes && (brought[r.Name] || brought[r.From]) {
			return true
		}
		brought[r.Name] = true
	}
	return false
}

// cancelBelow cancels what would only be made to be removed with a directory. It says whether that leaves nothing of the directory.
func (t *logWriter) cancelBelow(r *Record) (gone bool) {
	m := t.log().of(r.Mount)
	below := m.below[r.Name]
	for _, seq := range slices.Backward(append(slices.Clone(m.at[r.Name]), below[max(0, len(below)-mostMerged):]...)) {
		p := t.log().records[seq]
		if !p.mergeable() || t.log().of(r.Mount).lastTouching(p.Name, newest) != seq {
			continue
		}
		n := t.inode(p.File)
		switch {
		case n == nil:
		case p.Kind == Mkdir:
			t.endRecord(p)
			gone = p.File == r.File
		case p.Kind == Put && p.From == "" && !p.mustEdit() && !t.reliedOn(p) && !t.log().changing(p.Over.File):
			t.leaveUnsent(p, *n)
		}
	}
	return gone
}

// leaveUnsent ends the put of a file in a deleted directory, whose removal then takes what the put would have replaced.
func (t *logWriter) leaveUnsent(p *Record, n Inode) {
	n.Persistence, n.Outdated = NotPersisted, p.Over.Version
	t.endRecord(p)
	t.update(&n)
}

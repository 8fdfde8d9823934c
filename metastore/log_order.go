package metastore

import (
	"errors"
	"fmt"
	"iter"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// The order of the log:
//
//  1. A record waits for earlier ones on the same name, above it or below it.
//  2. A record also waits for earlier ones of a lower rank that are of the same client, or below its directory. So a small file, which
//     may name the latest checkpoint, arrives after the large ones before it, a marker after all, and an old checkpoint goes last.
//  3. Everything else runs at the same time.
//
// A parked record of another client holds back only a marker by the second rule: one conflict must not stop all users of a mount. Nor
// does a parked small file hold back another small one. Commands are applied by these rules, so they change only with the format.
// [overtaking] has the exceptions that the leader makes.

type rank uint8

const (
	unranked    rank = iota
	dataRank         // a large file
	moveRank         // of a large file or a directory
	pointerRank      // a small file or a link, however it got its name
	commitRank       // a commit, by the rename of a small file or by a conditional put. It follows small files too: those of a table may be
	emptyRank
	markerRank // it also waits for its own rank
	removalRank
)

// marker is the name by which jobs say that their output is complete. Some write a summary into it.
const marker = "_SUCCESS"

// newest is above the numbers of all records.
const newest = math.MaxUint64

func (r *Record) rank() rank {
	switch {
	case r.Doubted:
		return unranked
	case r.Kind == Remove || r.Kind == RemoveTree:
		return removalRank
	case r.Kind != Put && r.Kind != Move || r.Copied:
		return unranked
	case path.Base(r.Name) == marker:
		return markerRank
	case r.Kind == Put && r.Length == 0:
		return emptyRank
	case r.Conditional, !r.Dir && r.Length <= MaxContent && (r.Kind == Move || r.Renamed):
		return commitRank
	case !r.Dir && r.Length <= MaxContent:
		return pointerRank
	case r.Kind == Move:
		return moveRank
	}
	return dataRank
}

// small reports whether the rank is that of a small file with bytes.
func (k rank) small() bool { return k == pointerRank || k == commitRank }

// written reports whether the rank is that of a plain write of any size.
func (k rank) written() bool { return k == dataRank || k == pointerRank }

// awaits reports whether a record waits for earlier ones of another rank, and whether it does so for its client's parked ones.
func (k rank) awaits(earlier rank) (waits, parked bool) {
	return earlier < k || earlier == markerRank && k == markerRank, !k.small() || !earlier.small()
}

// rankKey names the records of a rank that are of a client, or else below a directory.
type rankKey struct {
	rank     rank
	ofClient bool
	name     string
}

// rankKeys are the sets in which later records find this one.
func (r *Record) rankKeys() iter.Seq[rankKey] {
	return func(yield func(rankKey) bool) {
		rank := r.rank()
		if rank == unranked || rank == removalRank || !yield(rankKey{rank, true, r.Client}) {
			return
		}
		for dir := parentName(r.Name); yield(rankKey{rank, false, dir}) && dir != ""; dir = parentName(dir) {
		}
	}
}

// blocker is the latest record that r has to wait for; 0: none.
func (m *mountLog) blocker(r *Record, format int) uint64 {
	if r.Claimed() && r.Tried {
		return 0
	}
	return max(m.nameBlocker(r), m.rankBlocker(r, format))
}

// rankBlocker is the latest record that r has to wait for by the second rule; 0: none.
func (m *mountLog) rankBlocker(r *Record, format int) (seq uint64) {
	for key, withParked := range r.awaitedKeys(format) {
		seq = max(seq, m.lastOf(key, r.Seq, withParked))
	}
	return seq
}

// nameBlocker is the latest record that r has to wait for by the first rule; 0: none.
func (m *mountLog) nameBlocker(r *Record) (seq uint64) {
	for _, name := range r.Names() {
		seq = max(seq, m.lastTouching(name, r.Seq))
	}
	return seq
}

// awaitedKeys are the sets that a record waits for by the second rule, each with whether its parked records count.
func (r *Record) awaitedKeys(format int) iter.Seq2[rankKey, bool] {
	own, awaits := r.rank(), rank.awaits
	if format < pointerFormat {
		awaits = rank.awaitedBefore17
	}
	return func(yield func(rankKey, bool) bool) {
		for earlier := dataRank; earlier < removalRank; earlier++ {
			waits, parked := awaits(own, earlier)
			if waits && !(yield(rankKey{earlier, true, r.Client}, parked) && yield(rankKey{earlier, false, parentName(r.Name)}, own == markerRank)) {
				return
			}
		}
	}
}

// lastOf is the latest record of a set before a number, with or without those that are parked; 0: none.
func (m *mountLog) lastOf(key rankKey, before uint64, parked bool) uint64 {
	for _, seq := range slices.Backward(m.ranked[key].before(before)) {
		if parked || m.records[seq].Park == NotParked {
			return seq
		}
	}
	return 0
}

// lastTouching is the latest record before a number that is about a name, or about one above or below it; 0: none.
func (m *mountLog) lastTouching(name string, before uint64) uint64 {
	seq := m.below[name].before(before).last()
	for ; name != ""; name = parentName(name) {
		seq = max(seq, m.at[name].before(before).last())
	}
	return seq
}

// lastWithin is the latest record about a name or one below it; 0: none.
func (m *mountLog) lastWithin(name string) uint64 {
	return max(m.at[name].last(), m.below[name].last())
}

// Before format 17, a small file that was written under its final name ranked as data: it waited for nothing, and moves waited for it.

// awaitedBefore17 is [rank.awaits] for those formats.
func (k rank) awaitedBefore17(earlier rank) (waits, parked bool) {
	if earlier == pointerRank {
		earlier = dataRank
	}
	waits, _ = k.awaits(earlier)
	return waits && k != pointerRank, k != commitRank || earlier != dataRank
}

// overtaking relaxes the second rule of the log's order (see [rank]) while conflicts are parked. A record is stuck if it is parked as
// a conflict, or waits for a stuck one. Beyond its names, a stuck record holds back only what may depend on it:
//
//   - a small or empty file or a marker, which may point to it: in a directory above it, or anywhere if it is that client's large file;
//   - the removal of a file that it may be the successor of, or that the stored version of a stuck pointer may name.
//
// Only the leader decides this, and logs the result as an [Overtake] step. Applying a command never depends on it. So the rules may change
// between releases, and may use hints that a restart forgets; without a hint, the record waits.
type overtaking struct {
	log    *mountLog
	format int
	stuck  map[uint64]bool
	budget int // of records that may still be examined; the others count as not stuck, and so are waited for
}

const (
	mostExamined   = 1024    // records for one decision, and inodes for one hint
	mostWriteHints = 1 << 16 // of one mount
)

// blockerLocked is the latest record that r has to wait for; 0: none.
func (l *writeBackLog) blockerLocked(r *Record) uint64 {
	m := l.log.of(r.Mount)
	if m.parked[Conflict] == 0 || l.state.format < overtakeFormat {
		return m.blocker(r, l.state.format)
	}
	return (&overtaking{log: m, format: l.state.format, stuck: map[uint64]bool{}, budget: mostExamined}).blocker(r)
}

// ClaimStep is the step that starts a record under a token, unless it has to wait.
func (l *writeBackLog) ClaimStep(seq uint64, token string) Step {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if r := l.log.records[seq]; r != nil && l.log.of(r.Mount).blocker(r, l.state.format) != 0 && l.blockerLocked(r) == 0 {
		return Step{Seq: seq, Kind: Overtake, Token: token, Source: r.identity()}
	}
	return Step{Seq: seq, Kind: Claim, Token: token}
}

// identity changes when a merge makes a record another one, for which a decision of the leader does not hold. Steps store it.
func (r *Record) identity() string { return fmt.Sprintf("%d %x %s", r.Kind, r.File, r.Name) }

// overtakerBlocker is the latest record that an [Overtake] has to wait for. The attributes of a directory depend on nothing in it, and
// all later changes in it wait for them.
func (m *mountLog) overtakerBlocker(r *Record) (seq uint64) {
	if r.Kind != Attributes || !r.Dir {
		return m.nameBlocker(r)
	}
	for name := r.Name; name != ""; name = parentName(name) {
		seq = max(seq, m.at[name].before(r.Seq).last())
	}
	return seq
}

func (o *overtaking) blocker(r *Record) uint64 {
	if r.Claimed() && r.Tried {
		return 0
	}
	latest := o.log.overtakerBlocker(r)
	for key, withParked := range r.awaitedKeys(o.format) {
		for _, seq := range slices.Backward(o.log.ranked[key].before(r.Seq).after(latest)) {
			earlier := o.log.records[seq]
			if (withParked || earlier.Park == NotParked) && (o.dependsOn(r, earlier) || !o.isStuck(earlier)) {
				latest = seq
				break
			}
		}
	}
	return latest
}

func (o *overtaking) isStuck(r *Record) bool {
	if r == nil || r.Park == Conflict {
		return r != nil
	}
	stuck, known := o.stuck[r.Seq]
	if known || o.budget == 0 || r.Claimed() && r.Tried {
		return stuck
	}
	o.budget--
	stuck = o.isStuck(o.log.records[o.log.overtakerBlocker(r)]) || o.isStuck(o.log.records[o.blocker(r)])
	o.stuck[r.Seq] = stuck
	return stuck
}

// dependsOn reports whether r has to wait for an earlier record of a lower rank even if that is stuck.
func (o *overtaking) dependsOn(r, earlier *Record) bool {
	switch r.rank() {
	case pointerRank, commitRank, emptyRank, markerRank:
		large := earlier.rank() < pointerRank && (!earlier.Dir || earlier.Park == Conflict) // or what is stuck in the directory decides
		return large && earlier.Client == r.Client || isBelow(earlier.Name, parentName(r.Name))
	case removalRank:
		return !(r.Kind == Remove && r.Dir) && o.maySucceed(earlier, r)
	}
	return false
}

// maySucceed reports whether a put or move may bring the successor of what a removal takes away. It does not if it is older than that, or if the
// client has since written into a directory that has the removed name and not this one: that is another job. But a
// checkpoint may be split over directories, so "optimizer/2" keeps "weights/1".
func (o *overtaking) maySucceed(r, removal *Record) bool {
	written := max(r.Time, r.ModTime)
	// A log or a summary next to checkpoints is rewritten all the time, and is still no checkpoint.
	if dir := parentName(r.Name); r.Kind == Put && isBelow(removal.Name, dir) &&
		(removal.Dir || parentName(removal.Name) != dir || path.Ext(removal.Name) != path.Ext(r.Name)) {
		written = r.Time
	}
	if removal.written > written {
		return false
	}
	if r.rank().small() && r.Park == NotParked {
		return true
	}
	if step, numbered := lastNumber(r.Name); numbered {
		if older, numbered := lastNumber(removal.Name); numbered && older < step {
			return true
		}
	}
	for dir := parentName(removal.Name); !isBelow(r.Name, dir); dir = parentName(dir) {
		if o.log.lastWrite[clientDir{removal.Client, dir}] > written {
			return false
		}
	}
	return true
}

// lastNumber returns the last run of digits in a name, its extension aside.
func lastNumber(name string) (n uint64, ok bool) {
	isDigit := func(r rune) bool { return '0' <= r && r <= '9' }
	if ext := path.Ext(name); strings.ContainsFunc(ext, unicode.IsLetter) && !strings.ContainsAny(ext, "-_") {
		name = strings.TrimSuffix(name, ext)
	}
	name = name[:strings.LastIndexFunc(name, isDigit)+1]
	n, err := strconv.ParseUint(name[len(strings.TrimRightFunc(name, isDigit)):], 10, 64)
	return n, err == nil
}

// isBelow reports whether a name is in a directory, or deeper; "" is the mount's root.
func isBelow(name, dir string) bool { return dir == "" || inside(name, dir) }

type clientDir struct{ client, dir string }

// noteWrite keeps the hint of when a client has last written below each directory, as long as conflicts are parked.
func (m *mountLog) noteWrite(r *Record) {
	if m.parked[Conflict] == 0 || len(m.lastWrite) >= mostWriteHints {
		m.lastWrite = nil
	}
	if m.parked[Conflict] == 0 || r.Bytes() == 0 {
		return
	}
	if m.lastWrite == nil {
		m.lastWrite = map[clientDir]int64{}
	}
	for dir := parentName(r.Name); dir != ""; dir = parentName(dir) {
		m.lastWrite[clientDir{r.Client, dir}] = r.Time
	}
}

var errUnknownAge = errors.New("the age of a tree is not known")

// oldestWrite is the hint of when the oldest file at or below an inode was written; 0: unknown. A file that was found in its UFS
// was created here only then, and has its age in its modification time.
func (t *editor) oldestWrite(top *Inode) int64 {
	oldest, examined := t.header.Time, 0
	examine := func(n *Inode) error {
		if examined++; examined > mostExamined || n.Dir && !n.ChildrenLoaded {
			return errUnknownAge
		}
		if !n.Dir {
			oldest = min(oldest, n.CreateTime, n.ModTime)
		}
		return nil
	}
	if examine(top) != nil || top.Dir && t.eachBelow(top, examine) != nil {
		return 0
	}
	return oldest
}

// location is where a UFS has what the namespace has under a name.
type location struct {
	name         string
	pending      bool   // a record is about the name itself, or nothing is stored
	unstored     bool   // the UFS has nothing yet that belongs there
	changesBelow bool   // records are about names below it
	moving       uint64 // a claimed record that changes its name or version in one step, and may have done so
}

// locate undoes the pending moves of a name, the newest first.
func (m *mountLog) locate(name string) location { return m.locateBefore(name, newest) }

// locateBefore is locate for a name as a record has it.
func (m *mountLog) locateBefore(name string, before uint64) location {
	at := location{name: name}
	for !m.empty() {
		at.changesBelow = at.changesBelow || len(m.below[at.name].before(before)) > 0
		r, where := m.lastDeciding(&at, before)
		switch {
		case r == nil || r.Kind == Move && r.Name == where && r.Copied:
			return at
		case r.Kind != Move || r.Name != where:
			at.pending, at.unstored = true, true
			return at
		}
		at.name, before = r.From+at.name[len(where):], r.Seq
	}
	return at
}

// lastDeciding finds the latest record before a number that decides what is at a name, and the name or directory by which it does. It
// notes what the records on the way say.
func (m *mountLog) lastDeciding(at *location, before uint64) (last *Record, where string) {
	for name := at.name; name != ""; name = parentName(name) {
		for _, seq := range slices.Backward(m.at[name].before(before)) {
			r := m.records[seq]
			if last != nil && seq < last.Seq {
				break
			}
			own := name == at.name
			at.pending = at.pending || own
			if r.Claimed() && (r.Kind == Move && !r.Copies || r.Kind == Attributes && own) {
				at.moving = seq
			}
			if r.Held == "" && r.Kind != Attributes && r.Kind != Look {
				last, where = r, name
				break
			}
		}
	}
	return last, where
}

// nameNow is what a name of a record is called after the later moves of directories above it.
func (m *mountLog) nameNow(name string, after uint64) string {
	for m.dirMoves > 0 {
		var next *Record
		for dir := parentName(name); dir != ""; dir = parentName(dir) {
			for _, seq := range m.at[dir].after(after) {
				if r := m.records[seq]; r.Kind == Move && r.From == dir && r.Held == "" && !r.Copied && (next == nil || seq < next.Seq) {
					next = r
					break
				}
			}
		}
		if next == nil {
			break
		}
		name, after = next.Name+name[len(next.From):], next.Seq
	}
	return name
}

// pathNow is the path in the namespace of a name of a record.
func (t *namespace) pathNow(r *Record, name string) string {
	return ChildPath(t.s.mounts.byID(r.Mount).Path, t.log().of(r.Mount).nameNow(name, r.Seq))
}

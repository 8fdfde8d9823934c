package metastore

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// overtaking relaxes the second rule of the log's order (see log_order.go) while conflicts are parked. A record is stuck if it is parked as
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
func (s *Store) blockerLocked(r *Record) uint64 {
	m := s.mu.log.of(r.Mount)
	if m.parked[Conflict] == 0 || s.mu.state.format < overtakeFormat {
		return m.blocker(r, s.mu.state.format)
	}
	return (&overtaking{log: m, format: s.mu.state.format, stuck: map[uint64]bool{}, budget: mostExamined}).blocker(r)
}

// ClaimStep is the step that starts a record under a token, unless it has to wait.
func (s *Store) ClaimStep(seq uint64, token string) Step {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if r := s.mu.log.records[seq]; r != nil && s.mu.log.of(r.Mount).blocker(r, s.mu.state.format) != 0 && s.blockerLocked(r) == 0 {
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
func (t *tree) oldestWrite(top *Inode) int64 {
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

package metastore

import (
	"iter"
	"math"
	"path"
	"slices"
)

// The order of the log:
//
//  1. A record waits for earlier ones on the same name, above it or below it.
//  2. A record also waits for earlier ones of a lower rank that are of the same client, or below its directory. So an old checkpoint
//     goes after the new one has arrived, and a marker arrives after the files before it.
//  3. Everything else runs at the same time.
//
// A parked record of another client holds back only a marker by the second rule: one conflict must not stop all users of a mount. Nor
// does a parked file hold back small ones that are renamed, which is how editors and git save all of theirs. Commands are applied by
// these rules, so they must not change. log_overtake.go has the exceptions that the leader makes.

type rank uint8

const (
	unranked rank = iota
	dataRank
	moveRank
	pointerRank // a small file that gets its name by a rename: it may say which checkpoint is the latest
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
	case !r.Dir && r.Length <= MaxContent && (r.Kind == Move || r.Renamed):
		return pointerRank
	case r.Kind == Move:
		return moveRank
	}
	return dataRank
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
func (m *mountLog) blocker(r *Record) (seq uint64) {
	if r.Claimed() && r.Tried {
		return 0
	}
	seq = m.nameBlocker(r)
	for key, withParked := range r.awaitedKeys() {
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
func (r *Record) awaitedKeys() iter.Seq2[rankKey, bool] {
	return func(yield func(rankKey, bool) bool) {
		own := r.rank()
		for lower := dataRank; lower < own || lower == own && own == markerRank; lower++ {
			if !yield(rankKey{lower, true, r.Client}, own != pointerRank || lower != dataRank) ||
				!yield(rankKey{lower, false, parentName(r.Name)}, own == markerRank) {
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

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
//  2. A record also waits for earlier ones of a lower rank that are of the same client, or below its directory. So a small file, which
//     may name the latest checkpoint, arrives after the large ones before it, a marker after all, and an old checkpoint goes last.
//  3. Everything else runs at the same time.
//
// A parked record of another client holds back only a marker by the second rule: one conflict must not stop all users of a mount. Nor
// does a parked small file hold back another small one. Commands are applied by these rules, so they change only with the format.
// log_overtake.go has the exceptions that the leader makes.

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

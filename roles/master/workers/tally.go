package workers

import "slices"

const (
	blockOverhead = 8 << 10 // what a block takes of a cache beside its bytes, about
	heldMost      = 1 << 18 // files that fit into one order
)

// Tally is what one load has given to each worker, or found there. The zero value is empty. It is not safe for concurrent use.
type Tally struct {
	Hosts Hosts // that the load is for

	bytes map[int64]int64   // by worker
	held  map[int64][]int64 // by worker: files of which it had blocks before
}

func (t *Tally) add(worker, bytes int64) {
	if t.bytes == nil {
		t.bytes, t.held = make(map[int64]int64), make(map[int64][]int64)
	}
	t.bytes[worker] += bytes + blockOverhead
}

// found counts a block that a worker holds already.
func (t *Tally) found(worker, file, bytes int64) {
	t.add(worker, bytes)
	if held := t.held[worker]; len(held) == 0 || held[len(held)-1] != file && len(held) < heldMost {
		t.held[worker] = append(held, file)
	}
}

// TakeHeld returns the files that were found on a worker since the last call.
func (t *Tally) TakeHeld(worker int64) []int64 {
	held := t.held[worker]
	delete(t.held, worker)
	return held
}

// roomyFirst orders the owners of a block: those first that can hold it beside what they were given.
func (t *Tally) roomyFirst(owners []int64, bytes int64, holdable func(worker int64) int64) []int64 {
	return lastly(owners, func(w int64) bool { return t.bytes[w]+bytes+blockOverhead > holdable(w) })
}

// lastly returns a list with those at its end for which last is true. Otherwise the order stays.
func lastly[T any](list []T, last func(T) bool) []T {
	if !slices.ContainsFunc(list, last) {
		return list
	}
	sorted := slices.DeleteFunc(slices.Clone(list), last)
	for _, one := range list {
		if last(one) {
			sorted = append(sorted, one)
		}
	}
	return sorted
}

package workers

import (
	"cmp"
	"math"
	"slices"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

// ownersLocked are up to n live workers that are to hold a block of a file of that length: the ring names them. Where several
// workers are on one host, one gets all blocks of a file that come there, so that programs on that host read it from one place.
func (r *Registry) ownersLocked(block, length int64, n int) (owners []*worker) {
	picked := r.pickLocked(block, n)
	add := func(w *worker) {
		if len(owners) < n && !slices.ContainsFunc(owners, func(o *worker) bool { return o.host == w.host }) {
			owners = append(owners, w)
		}
	}
	for _, w := range picked {
		add(r.gatheringLocked(w, wire.FileID(block), length))
	}
	for _, w := range picked {
		add(w)
	}
	return owners
}

// pickLocked are up to n workers for a block, in the order of the ring. Full workers pass it on, unless all are.
func (r *Registry) pickLocked(block int64, n int) (picked []*worker) {
	for _, p := range r.ringLocked().Pick(block, n) {
		picked = append(picked, r.mu.workers[p.ID])
	}
	if len(picked) == n && !slices.ContainsFunc(picked, (*worker).full) {
		return picked
	}
	rest := r.stayingLocked() // the ring may not come to a small worker
	slices.SortFunc(rest, func(a, b *worker) int { return cmp.Compare(a.rank(block), b.rank(block)) })
	for _, w := range rest {
		if !slices.ContainsFunc(picked, func(p *worker) bool { return p.host == w.host }) {
			picked = append(picked, w)
		}
	}
	return lastly(picked, (*worker).full)[:min(n, len(picked))]
}

// gatheringLocked is the worker that gets all blocks of a file that come to the host of w. What would take more than half of
// its cache stays spread.
func (r *Registry) gatheringLocked(w *worker, file, length int64) *worker {
	least := math.Inf(1)
	for _, other := range r.mu.nodes[w.node] {
		if rank := other.rank(file); rank < least && length <= other.quota()/2 && !other.full() {
			w, least = other, rank
		}
	}
	return w
}

// Owners are the workers to ask for the blocks of a file, first of all that [Registry.Locate] names.
func (r *Registry) Owners(file, length, blockSize, stripe int64) (owners []*clusterpb.BlockOwner) {
	blocks, _ := r.Locate(file, length, blockSize, stripe)
	for i, at := range blocks {
		if len(at) == 0 {
			return nil // no worker lives
		}
		if last := len(owners) - 1; last < 0 || owners[last].WorkerId != at[0].Worker {
			owners = append(owners, &clusterpb.BlockOwner{WorkerId: at[0].Worker, Host: at[0].Host, RpcPort: int32(at[0].Port), Node: at[0].Node})
		}
		owners[len(owners)-1].End = int64(i) + 1
	}
	return owners
}

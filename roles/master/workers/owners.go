package workers

import (
	"cmp"
	"math"
	"slices"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/ring"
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

// fullBelow is the room in bytes below which a worker counts as full, unless its cache is tiny.
const fullBelow = 1 << 20

// quota is how many bytes a worker can hold.
func (w *worker) quota() (bytes int64) {
	for _, t := range w.tiers {
		bytes += t.GetQuota()
	}
	return bytes
}

// holdable is how many bytes a worker can hold without evicting any.
func (w *worker) holdable() (bytes int64) {
	for _, t := range w.tiers {
		bytes += int64(t.GetHigh() * float64(t.GetQuota()))
	}
	return bytes
}

// full reports whether a worker cannot cache new data, even by evicting: its disks have failed or are full, or all that it holds
// must stay.
func (w *worker) full() bool {
	var room int64
	for _, t := range w.tiers {
		room += t.GetRoom()
	}
	return len(w.tiers) > 0 && room <= min(fullBelow, w.quota()/16)
}

// places is how many positions a worker has on the ring, if the largest worker has most.
func (w *worker) places(most int, largest int64) int {
	if most == 0 {
		most = ring.VirtualNodes
	}
	if largest == 0 || len(w.tiers) == 0 {
		return most
	}
	return max(1, int(math.Round(float64(most)*float64(w.quota())/float64(largest))))
}

// rank orders workers for a file, the least first. Each is the first for a share of all files that is in proportion to its
// quota. Workers of one size are in the order of [ring.Rank].
func (w *worker) rank(file int64) float64 {
	uniform := float64(ring.Rank(w.id, file))/(1<<64) + 0.5
	return -math.Log1p(-uniform) / float64(max(1, w.quota()))
}

// substitute is a copy of a block that a worker has fetched while all its holders were away, as during a restart. It is freed when
// the first holder is back with the block. Otherwise a rolling restart under load would leave the hot data in the cache twice.
type substitute struct{ block, worker int64 }

// mostSubstitutes are remembered for one absent worker. Further ones are left to eviction.
const mostSubstitutes = 1 << 20

// noteSubstituteLocked is called before a block that is new on w is added to the locations.
func (r *Registry) noteSubstituteLocked(w *worker, block int64) {
	var away *worker
	for _, h := range r.mu.locations.ofBlock(block) {
		switch other := r.mu.workers[h.worker]; {
		case h.near:
		case other.session != nil:
			return
		case away == nil:
			away = other
		}
	}
	if away != nil && len(away.substitutes) < mostSubstitutes {
		away.substitutes = append(away.substitutes, substitute{block, w.id})
	}
}

// freeSubstitutesLocked frees the substitutes of the blocks that w holds as much of. Blocks that clients wrote are left alone.
func (r *Registry) freeSubstitutesLocked(w *worker) {
	surplus := make(map[*Session][]int64)
	for _, s := range w.substitutes {
		other := r.mu.workers[s.worker]
		if other == nil || other.session == nil || other.kept[s.block] || w.kept[s.block] {
			continue
		}
		own, theirs := r.mu.locations.held(s.block, w.slot), r.mu.locations.held(s.block, other.slot)
		if theirs.bytes > 0 && own.bytes >= theirs.bytes && !own.near && !theirs.near {
			surplus[other.session] = append(surplus[other.session], s.block)
		}
	}
	w.substitutes = nil
	for session, blocks := range surplus {
		for page := range slices.Chunk(blocks, filesPerCommand) {
			session.sendLocked(&clusterpb.WorkerOrders{EvictBlocks: page})
		}
	}
}

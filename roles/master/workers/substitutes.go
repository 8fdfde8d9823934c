package workers

import (
	"slices"

	"goosefs/internal/wire/clusterpb"
)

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

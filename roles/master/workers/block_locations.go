package workers

import (
	"cmp"
	"slices"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
)

// blockState is what has become of a block that is nowhere but in the cache.
type blockState int

const (
	blockCached  blockState = iota // by a worker that lives
	blockOffline                   // somebody may come back with it, or has yet to tell this master that he has it
	blockLost
)

// isLost says of a worker that reports no more that it is not merely being started again.
func (r *Registry) isLost(w *worker, now time.Time) bool {
	return w.session == nil && now.Sub(w.lastSeen) > r.timeout
}

// blockStateLocked decides about a block. What is known is soft: a worker that comes back with it changes it.
// Copies with fewer bytes than length are damaged, and do not count.
func (r *Registry) blockStateLocked(block, length int64, now time.Time) blockState {
	holders := slices.DeleteFunc(r.mu.locations.ofBlock(block), func(h holder) bool { return h.bytes < length })
	if len(holders) == 0 {
		return r.unreportedLocked(now)
	}
	what := blockLost
	for _, h := range holders {
		w := r.mu.workers[h.worker]
		if w.session != nil {
			return blockCached
		}
		if !r.isLost(w, now) {
			what = blockOffline
		}
	}
	return what
}

// unreportedLocked is the fate of a block that no worker ever told of, or that whoever had it has no more.
func (r *Registry) unreportedLocked(now time.Time) blockState {
	if allKnown := r.Sole && len(r.mu.workers) > 0; !allKnown && now.Sub(r.since) <= r.timeout {
		return blockOffline // who has it may not know yet that this master is there
	}
	for _, w := range r.mu.workers {
		if w.session == nil && !r.isLost(w, now) || w.session != nil && !w.reportedAll {
			return blockOffline
		}
	}
	return blockLost
}

// FirstLostBlock finds the first block of a file of which no whole copy is left, by its index, and says whether there is one: a file's bytes
// are lost only if it has any, is complete and only cached.
func (r *Registry) FirstLostBlock(n *metastore.Inode, now time.Time) (index int64, found bool) {
	if n.Dir || n.Symlink != "" || !n.Completed || n.Persistence == metastore.Persisted || n.BlockSize <= 0 || n.Length <= 0 {
		return 0, false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	last := (n.Length - 1) / n.BlockSize
	index = last + 1
	for block := range r.mu.locations.ofFile(n.ID) {
		if i := wire.BlockIndex(block); i < index && r.blockStateLocked(block, BlockLength(i, n.BlockSize, n.Length), now) == blockLost {
			index = i
		}
	}
	if r.unreportedLocked(now) == blockLost { // a length may be absurd: this ends at the first block that nobody told of
		unseen := int64(0)
		for unseen < index && len(r.mu.locations.ofBlock(wire.BlockID(n.ID, unseen))) > 0 {
			unseen++
		}
		index = unseen
	}
	return index, index <= last
}

// Holders tells who holds a block, or did.
func (r *Registry) Holders(block int64, now time.Time) *clusterpb.BlockWhereabouts {
	r.mu.Lock()
	defer r.mu.Unlock()
	found := &clusterpb.BlockWhereabouts{Lost: r.blockStateLocked(block, 0, now) == blockLost}
	for _, h := range r.mu.locations.ofBlock(block) {
		w := r.mu.workers[h.worker]
		found.Holders = append(found.Holders, &clusterpb.BlockHolder{
			WorkerId: w.id, Host: w.host, RpcPort: int32(w.port), Live: w.session != nil && !w.silent, Bytes: h.bytes, LastContactMs: now.Sub(w.lastSeen).Milliseconds(), Near: h.near, Leaving: w.departure != nil,
		})
	}
	slices.SortStableFunc(found.Holders, func(a, b *clusterpb.BlockHolder) int {
		if a.GetLive() != b.GetLive() && a.GetLive() {
			return -1
		}
		if a.GetLive() != b.GetLive() {
			return 1
		}
		return cmp.Compare(b.GetBytes(), a.GetBytes())
	})
	return found
}

package workers

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"sort"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
)

// locations is the table of which worker holds how much of which block. An entry takes 16 bytes and has no pointer.
//
// Entries are sorted by block, and those of one block by the time of their report. They lie in leaves of up to leafEntries, which
// have little spare capacity. Runs of neighboring files are spread over shards, so that no list of leaves gets long. The zero
// value is empty.
type locations struct {
	shards  [locationShards][][]location
	workers []int64 // ids by slot; 0: the slot is free
}

const (
	locationShards = 1 << 10
	shardRunBits   = 24 + 12 // of a block id: 4,096 files in a row are in one shard
	leafEntries    = 256
	leafGrowth     = 8
)

// location is a block and, from the top, 40 bits of bytes, 18 of the worker's slot, 5 of its tier, and one for a near copy.
type location struct {
	block int64
	held  uint64
}

const mostBytes, mostSlot, mostTier = 1<<40 - 1, 1<<18 - 1, 1<<5 - 1

func (l location) slot() int { return int(l.held >> 6 & mostSlot) }

func locationOf(block int64, slot int, h holder) location {
	l := location{block, uint64(min(h.bytes, mostBytes))<<24 | uint64(slot)<<6 | min(uint64(h.tier), mostTier)<<1}
	if h.near {
		l.held |= 1
	}
	return l
}

func (t *locations) holder(l location) holder {
	return holder{worker: t.workers[l.slot()], bytes: int64(l.held >> 24), near: l.held&1 != 0, tier: int32(l.held >> 1 & mostTier)}
}

// addWorker returns the slot of a new worker. It is false if there are too many.
func (t *locations) addWorker(id int64) (slot int, ok bool) {
	if slot = slices.Index(t.workers, 0); slot < 0 {
		if slot = len(t.workers); slot > mostSlot {
			return 0, false
		}
		t.workers = append(t.workers, 0)
	}
	t.workers[slot] = id
	return slot, true
}

// removeWorker frees a slot that has no entries.
func (t *locations) removeWorker(slot int) { t.workers[slot] = 0 }

func (t *locations) shard(block int64) *[][]location {
	return &t.shards[uint64(block)>>shardRunBits%locationShards]
}

// seek finds the first entry that is not below a block. If there is none, leaf is len(leaves).
func seek(leaves [][]location, block int64) (leaf, at int) {
	reaches := func(i int) bool { return leaves[i][len(leaves[i])-1].block >= block }
	if len(leaves) == 0 || !reaches(len(leaves)-1) { // as for most blocks of a tree that was loaded in order
		return len(leaves), 0
	}
	leaf = sort.Search(len(leaves), reaches)
	return leaf, sort.Search(len(leaves[leaf]), func(i int) bool { return leaves[leaf][i].block >= block })
}

// between yields the entries of the blocks from first to last, which are of one file.
func (t *locations) between(first, last int64) iter.Seq[location] {
	return func(yield func(location) bool) {
		leaves := *t.shard(first)
		for leaf, at := seek(leaves, first); leaf < len(leaves); leaf, at = leaf+1, 0 {
			for _, l := range leaves[leaf][at:] {
				if l.block > last || !yield(l) {
					return
				}
			}
		}
	}
}

// ofBlock returns the holders of a block in a new slice.
func (t *locations) ofBlock(block int64) (holders []holder) {
	for l := range t.between(block, block) {
		holders = append(holders, t.holder(l))
	}
	return holders
}

// ofFile yields the blocks of a file in order, each with its holders.
func (t *locations) ofFile(file int64) iter.Seq2[int64, []holder] {
	return func(yield func(int64, []holder) bool) {
		var block int64
		var holders []holder
		for l := range t.between(wire.BlockID(file, 0), file) {
			if l.block != block && holders != nil {
				if !yield(block, holders) {
					return
				}
				holders = nil
			}
			block, holders = l.block, append(holders, t.holder(l))
		}
		if holders != nil {
			yield(block, holders)
		}
	}
}

// hasFile reports whether any worker holds something of a file.
func (t *locations) hasFile(file int64) bool {
	for range t.between(wire.BlockID(file, 0), file) {
		return true
	}
	return false
}

// held is what the worker in a slot holds of a block.
func (t *locations) held(block int64, slot int) holder {
	for l := range t.between(block, block) {
		if l.slot() == slot {
			return t.holder(l)
		}
	}
	return holder{}
}

// add adds an entry after the others of its block.
func (t *locations) add(l location) {
	shard := t.shard(l.block)
	leaves := *shard
	leaf, at := len(leaves), 0
	if l.block < math.MaxInt64 {
		leaf, at = seek(leaves, l.block+1)
	}
	if at == 0 && leaf > 0 && len(leaves[leaf-1]) < leafEntries {
		leaf, at = leaf-1, len(leaves[leaf-1])
	}
	if leaf == len(leaves) {
		*shard = append(leaves, append(make([]location, 0, min(leaf, 1)*leafEntries), l)) // after a full leaf, more are likely
		return
	}
	entries := leaves[leaf]
	if len(entries) == cap(entries) {
		entries = append(slices.Grow([]location(nil), len(entries)+leafGrowth), entries...)
	}
	entries = slices.Insert(entries, at, l)
	if leaves[leaf] = entries; len(entries) > leafEntries {
		*shard = slices.Replace(leaves, leaf, leaf+1, slices.Clone(entries[:leafEntries/2]), slices.Clone(entries[leafEntries/2:]))
	}
}

// remove removes the entry of a block and a slot, and reports whether there was one.
func (t *locations) remove(block int64, slot int) bool {
	shard := t.shard(block)
	leaves := *shard
	for leaf, at := seek(leaves, block); leaf < len(leaves); leaf, at = leaf+1, 0 {
		for entries := leaves[leaf]; at < len(entries); at++ {
			if entries[at].block != block {
				return false
			}
			if entries[at].slot() != slot {
				continue
			}
			if leaves[leaf] = trimmed(slices.Delete(entries, at, at+1)); len(leaves[leaf]) == 0 {
				*shard = slices.Delete(leaves, leaf, leaf+1)
			}
			return true
		}
	}
	return false
}

// trimmed frees the spare capacity of a leaf that has shrunk.
func trimmed(leaf []location) []location {
	if cap(leaf)-len(leaf) > leafGrowth+len(leaf)/5 {
		return slices.Clone(leaf)
	}
	return leaf
}

// removeAll removes the entries of a slot.
func (t *locations) removeAll(slot int) {
	for i := range t.shards {
		leaves := t.shards[i]
		for j, leaf := range leaves {
			leaves[j] = trimmed(slices.DeleteFunc(leaf, func(l location) bool { return l.slot() == slot }))
		}
		t.shards[i] = slices.DeleteFunc(leaves, func(leaf []location) bool { return len(leaf) == 0 })
	}
}

// appendFiles appends the files in one shard to the lists of those slots that files has.
func (t *locations) appendFiles(files map[int][]int64, shard int) {
	for _, leaf := range t.shards[shard] {
		for _, l := range leaf {
			list, wanted := files[l.slot()]
			if file := wire.FileID(l.block); wanted && (len(list) == 0 || list[len(list)-1] != file) {
				files[l.slot()] = append(list, file)
			}
		}
	}
}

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

// Holds reports whether any worker holds something of a file, or did when it was lost.
func (r *Registry) Holds(file int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.locations.hasFile(file)
}

// AllReported reports whether each worker has finished the list of what it holds.
func (r *Registry) AllReported() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.mu.workers {
		if !w.reportedAll && !r.isLost(w, time.Now()) {
			return false
		}
	}
	return true
}

// ByHolder returns those of some files that each live worker holds something of. An order about files needs to go only to these
// workers: what a worker has yet to report is checked when it does.
func (r *Registry) ByHolder(files []int64) map[*Session][]int64 {
	if len(files) == 0 {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	held := make(map[*Session][]int64)
	for _, file := range files {
		for _, holders := range r.mu.locations.ofFile(file) {
			for _, h := range holders {
				if s := r.mu.workers[h.worker].session; s != nil && (held[s] == nil || held[s][len(held[s])-1] != file) {
					held[s] = append(held[s], file)
				}
			}
		}
	}
	return held
}

// FreeOnHolders tells the workers that hold files to drop them.
func (r *Registry) FreeOnHolders(files []int64) {
	for s, held := range r.ByHolder(files) {
		r.FreeFilesOn(s, held)
	}
}

// MarkPersistedOnHolders is [Registry.MarkPersistedOn] for the workers that hold the files.
func (r *Registry) MarkPersistedOnHolders(files []int64) {
	for s, held := range r.ByHolder(files) {
		r.MarkPersistedOn(s, held)
	}
}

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

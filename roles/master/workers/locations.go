package workers

import (
	"iter"
	"math"
	"slices"
	"sort"

	"goosefs/internal/wire"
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

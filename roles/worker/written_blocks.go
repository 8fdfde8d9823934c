package worker

import (
	"slices"
	"sync"

	"goosefs/blockcache"
	"goosefs/internal/wire"
)

// writtenBlocks lists the cached blocks that clients wrote. Each is a cached file of its own, under the block's id, because a
// file's length is unknown while it is written and its blocks are on several workers. Data that was fetched from an under
// file system is cached by file. The list may still hold blocks that were evicted.
type writtenBlocks struct {
	mu struct {
		sync.Mutex
		blocks map[int64][]int64 // by file
	}
}

// newWrittenBlocks finds the written blocks in a cache.
func newWrittenBlocks(cache *blockcache.Cache) *writtenBlocks {
	w := &writtenBlocks{}
	w.mu.blocks = make(map[int64][]int64)
	w.find(cache)
	return w
}

func (w *writtenBlocks) find(cache *blockcache.Cache) {
	for b := range cache.Blocks() {
		if isBlock(b.FileID) {
			w.add(b.FileID)
		}
	}
}

// isBlock reports whether the id of a cached file is a block id.
func isBlock(id int64) bool { return wire.BlockIndex(id) != wire.BlockMask }

func (w *writtenBlocks) add(block int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	file := wire.FileID(block)
	if !slices.Contains(w.mu.blocks[file], block) {
		w.mu.blocks[file] = append(w.mu.blocks[file], block)
	}
}

// of lists the written blocks of a file.
func (w *writtenBlocks) of(file int64) []int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.mu.blocks[file])
}

func (w *writtenBlocks) forget(block int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	file := wire.FileID(block)
	left := slices.DeleteFunc(w.mu.blocks[file], func(b int64) bool { return b == block })
	if len(left) == 0 {
		delete(w.mu.blocks, file)
		return
	}
	w.mu.blocks[file] = left
}

// dropFile drops all cached data of a file.
func (w *Worker) dropFile(id int64) {
	w.cache.Drop(id)
	for _, block := range w.writtenBlocks.of(id) {
		w.cache.Drop(block)
		w.writtenBlocks.forget(block)
	}
}

// dropBlock drops a block, even if it is the only copy.
func (w *Worker) dropBlock(block int64) {
	w.cache.DropBlock(wire.FileID(block), wire.BlockIndex(block))
	w.cache.Drop(block)
	w.writtenBlocks.forget(block)
}

package fill

import (
	"math/bits"

	"goosefs/blockcache"
)

const (
	chunk = blockcache.ChunkSize

	minRange        = 2 << 20   // of readahead
	rangesPerWindow = 16        // so that even a short window arrives over many connections
	rangelessRange  = 128 << 20 // from a source that cannot start in the middle of an object
)

// sizeFor returns the size of the ranges in which a window of readahead is fetched.
func sizeFor(window, limit int64) int64 {
	return min(limit, 1<<(bits.Len64(uint64(max(minRange, window/rangesPerWindow)))-1))
}

// rangeOf decides which range a new flight fetches: whole chunks of one block, since the next block may be another worker's. If more
// than one flight is needed they end at multiples of their size, so that overlapping wants leave no slivers.
func rangeOf(w want, file blockcache.FileInfo, rangeless bool) (off, end int64) {
	off, end = w.off/chunk*chunk, roundUp(w.end, chunk)
	switch {
	case rangeless:
		end = off + rangelessRange
	case end-off > w.size:
		end = roundUp(off+1, w.size)
	}
	return off, min(end, roundUp(off+1, file.BlockSize), file.Length)
}

func roundUp(n, unit int64) int64 { return ((n-1)/unit + 1) * unit }

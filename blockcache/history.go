package blockcache

import (
	"math/bits"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
)

// history remembers when evicted blocks were last used. All directories of a cache share it, because a block may return to
// another one. It is a hash table that forgets the oldest block of a bucket. It takes no memory before the first eviction.
type history struct {
	dirs    int           // that share it
	clock   atomic.Uint64 // bytes of blocks that were put or used again
	charged int64         // for its file, see [dir.chargeState]

	mu struct {
		sync.Mutex
		buckets [][8]ghost // the length is a power of two
	}
}

// ghost is an evicted block: from the top, 21 bits of its hash, a bit for [standing].proven, the number of bits of its last reuse
// distance, and the time in chunks. 0 is none.
type ghost uint64

const (
	timeBits            = 36
	ghostTime     ghost = 1<<timeBits - 1
	ghostDistance ghost = 63 << timeBits
	ghostProven   ghost = 64 << timeBits
	ghostTag            = ^(ghostTime | ghostDistance | ghostProven)

	bucketsPerBlock = 3 // so epochs over some 20 times the cache are still recognized
	leastBuckets    = 1024
	fewPacked       = 10_000 // beyond so many, packed files get one or two ghosts each
)

func tagOf(hash uint64) ghost { return ghost(hash)&ghostTag | 1<<63 }

func (h *history) now() uint64                { return h.clock.Load() }
func (h *history) advance(bytes int64) uint64 { return h.clock.Add(uint64(bytes)) }

// age is the time since a ghost was last used. The time in a ghost wraps after 4 PiB.
func (h *history) age(g ghost) uint64 {
	return uint64((ghost(h.now()/ChunkSize)-g)&ghostTime) * ChunkSize
}

// add remembers a block. blocks and packed are how many other blocks and packed files its directory holds.
func (h *history) add(hash uint64, s standing, blocks, packed int) {
	blocks += max(min(packed, fewPacked), packed/(8*bucketsPerBlock))
	g := tagOf(hash) | ghost(min(bits.Len64(s.distance), 63))<<timeBits | ghost(s.last/ChunkSize)&ghostTime
	if s.proven {
		g |= ghostProven
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.buckets == nil {
		h.mu.buckets = make([][8]ghost, leastBuckets)
	}
	for len(h.mu.buckets) < bucketsPerBlock*blocks*h.dirs {
		h.mu.buckets = slices.Concat(h.mu.buckets, h.mu.buckets) // so each ghost is in its bucket
	}
	slot := h.findLocked(hash)
	if slot == nil {
		slot = h.oldestLocked(hash, packed > fewPacked)
	}
	*slot = g
}

// take returns the distances of an evicted block that is used now, and forgets it.
func (h *history) take(hash uint64) (s standing, known bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	slot := h.findLocked(hash)
	if slot == nil {
		return s, false
	}
	g := *slot
	*slot = 0
	s.distance, s.proven = h.age(g), g&ghostProven != 0
	s.earlier = 1<<(g&ghostDistance>>timeBits) - 1
	return s, true
}

// has reports whether a block is remembered.
func (h *history) has(hash uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.findLocked(hash) != nil
}

func (h *history) bucketLocked(hash uint64) []ghost {
	if h.mu.buckets == nil {
		return nil
	}
	return h.mu.buckets[hash&uint64(len(h.mu.buckets)-1)][:]
}

func (h *history) findLocked(hash uint64) *ghost {
	bucket := h.bucketLocked(hash)
	for i, g := range bucket {
		if g&ghostTag == tagOf(hash) {
			return &bucket[i]
		}
	}
	return nil
}

// oldestLocked is a free slot of a block's bucket, or else the oldest. A small table would then forget each block of a long epoch
// before it returns. So with sample, ghosts age at a rate that their hash gives, and some outlive a long epoch.
func (h *history) oldestLocked(hash uint64, sample bool) *ghost {
	age := func(g ghost) uint64 {
		if sample {
			return h.age(g) >> (2 * min(bits.TrailingZeros64(mix(uint64(g&ghostTag))), 3))
		}
		return h.age(g)
	}
	bucket := h.bucketLocked(hash)
	oldest := &bucket[0]
	for i, g := range bucket {
		if g == 0 {
			return &bucket[i]
		}
		if age(g) > age(*oldest) {
			oldest = &bucket[i]
		}
	}
	return oldest
}

// Evicted reports whether the adaptive policy has evicted the block at an offset, and nobody has read it since.
func (f *File) Evicted(off int64) bool {
	info := f.entry.info
	return f.cache.past.has(blockHash(info.ID, off/info.BlockSize))
}

const historyName = "history"

func (d *dir) historyPath() string { return filepath.Join(d.path, historyName) }

// historyDir is where the history is stored: in the slowest tier, which is the most likely to outlive a restart of the host.
func (cat *cataloger) historyDir() *dir { return cat.dirs[cat.past.dirs-1] }

// writeHistory stores the history if d is its directory, as far as there is room. It is overwritten in place: any part is of use.
func (cat *cataloger) writeHistory(d *dir) error {
	h := &cat.past
	h.mu.Lock()
	buckets := len(h.mu.buckets)
	h.mu.Unlock()
	if d != cat.historyDir() || buckets == 0 {
		return nil
	}
	file, err := cat.open(d.historyPath(), os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	defer file.Close()
	w := &frameWriter{file: file, entries: appendEntry(headerEntry(d.storeID, ""), entryHistory, h.now(), uint64(buckets))}
	for i := range buckets {
		if w.entries = h.appendBucket(w.entries, i); len(w.entries) < frameSize && i < buckets-1 {
			continue
		}
		if !d.chargeState(&h.charged, (w.size+frameHead+int64(len(w.entries)))/pageSize*pageSize+pageSize, false) {
			break
		}
		w.flush(1)
	}
	return w.err
}

// appendBucket appends an entry, unless the bucket is empty.
func (h *history) appendBucket(b []byte, i int) []byte {
	h.mu.Lock()
	defer h.mu.Unlock()
	numbers := append(make([]uint64, 0, 9), uint64(i))
	for _, g := range h.mu.buckets[i] {
		if g != 0 {
			numbers = append(numbers, uint64(g))
		}
	}
	if len(numbers) == 1 {
		return b
	}
	return appendEntry(b, entryGhosts, numbers...)
}

// loadHistory reads back as much of the history as is intact, and removes what an earlier arrangement of directories has left.
func (cat *cataloger) loadHistory(d *dir) {
	if d != cat.historyDir() || d.adaptive == nil {
		_ = os.Remove(d.historyPath())
		return
	}
	file, err := cat.open(d.historyPath(), os.O_RDONLY)
	if err != nil {
		return
	}
	defer file.Close()
	h := &cat.past
	d.chargeState(&h.charged, treeBytes(d.historyPath()), true)
	readEntries(file, headerEntry(d.storeID, ""), func(kind byte, n *entryNumbers, _ int64) {
		switch {
		case kind == entryHistory && bits.OnesCount64(n[1]) == 1 && n[1] <= uint64(d.memory)*uint64(h.dirs)/64:
			h.clock.Store(n[0])
			h.mu.buckets = make([][8]ghost, n[1])
		case kind == entryGhosts && n[0] < uint64(len(h.mu.buckets)):
			for i := range 8 {
				h.mu.buckets[n[0]][i] = ghost(n[1+i])
			}
		}
	})
}

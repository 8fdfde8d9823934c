package blockcache

import (
	"cmp"
	"iter"
	"slices"
	"sync"
)

// StoreID is the positive random number that was given to this cache when its
// directories were first used.
func (c *Cache) StoreID() int64 { return c.storeID }

// Usage is what each tier and directory may hold and holds.
func (c *Cache) Usage() []TierUsage {
	all := make([]TierUsage, 0, len(c.tiers))
	for _, t := range c.tiers {
		u := TierUsage{Alias: t.alias, High: t.high, Low: t.low}
		for _, d := range t.dirs {
			du, folders := d.usage()
			u.Dirs = append(u.Dirs, du)
			if du.Failed == nil {
				u.Quota += du.Quota
				u.Used += max(0, du.Used-folders)
				var evictable int64
				if c.evictor.evicts {
					evictable = max(0, du.Used-folders-d.keptBytes.Load())
				}
				u.Evictable += evictable
				u.Room += max(0, d.state().limit-du.Used+evictable)
			}
		}
		all = append(all, u)
	}
	return all
}

// usage also tells how much of it the folders, the pack's header, the catalog and the history take.
func (d *dir) usage() (u DirUsage, folders int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	folders = int64(ownNames+len(d.mu.shards))*pageSize + d.mu.state
	if d.packer.exists.Load() {
		folders += pageSize
	}
	return DirUsage{Path: d.path, Quota: d.quota.Load(), Used: d.mu.used, Failed: d.mu.failed}, folders
}

// Blocks yields every block of which something is present, a file at a time.
// It is a snapshot of each file, not of the whole.
func (c *Cache) Blocks() iter.Seq[BlockState] {
	return func(yield func(BlockState) bool) {
		c.BlockDetails()(func(b BlockDetail) bool { return yield(b.BlockState) })
	}
}

// BlockDetails is [Cache.Blocks] with all that masters are told of each block.
func (c *Cache) BlockDetails() iter.Seq[BlockDetail] {
	return func(yield func(BlockDetail) bool) {
		for _, d := range c.dirs {
			tier := c.table.tierIndex(d)
			for s := range selectRows(d, func(r *row) (BlockDetail, bool) {
				return BlockDetail{BlockState{r.file, 0, r.length()}, tier, d.mu.rows.queueOf(r) == &d.mu.near, false}, r.is(rowPacked)
			}) {
				if !yield(s) {
					return
				}
			}
		}
		for _, e := range c.table.entries() {
			for _, s := range c.table.blocksOf(e) {
				if !yield(s) {
					return
				}
			}
		}
	}
}

// blocksOf are the blocks of a file in order, unless it is packed.
func (ft *fileTable) blocksOf(e *entry) (states []BlockDetail) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.body == nil || e.mu.body.packed != nil {
		return nil
	}
	for _, k := range e.mu.body.blocks.All() {
		if k.bytes > 0 {
			states = append(states, BlockDetail{BlockState{e.info.ID, k.index, k.bytes}, ft.tierIndex(k.body.dir), k.near.Load(), k.body.kept.Load()})
		}
	}
	slices.SortFunc(states, func(a, b BlockDetail) int { return cmp.Compare(a.Index, b.Index) })
	return states
}

// blockBytes is how much of a block is present.
func (c *Cache) blockBytes(key blockKey) (bytes int64) {
	c.table.withBody(key.file, func(b *body) {
		if k := b.blocks.Get(key.index); k != nil {
			bytes = k.bytes
		}
	})
	return bytes
}

// CachedBytes is how much of a file is present.
func (c *Cache) CachedBytes(id int64) (bytes int64) {
	c.table.withBody(id, func(b *body) { bytes = b.bytesLocked() })
	return bytes
}

// Stats are the counts since Open.
func (c *Cache) Stats() Stats {
	return Stats{
		Hits:          c.counts.hits.Load(),
		Misses:        c.counts.misses.Load(),
		BytesRead:     c.counts.bytesRead.Load(),
		BytesKept:     c.counts.bytesKept.Load(),
		EvictedBlocks: c.evictor.evictedBlocks.Load(),
		EvictedBytes:  c.evictor.evictedBytes.Load(),
		Damaged:       c.counts.damaged.Load(),
		Quarantined:   c.counts.quarantined.Load(),
		NotKept:       c.counts.notKept.Load(),
		NotKeptBytes:  c.counts.notKeptBytes.Load(),
		Scrubbed:      c.scrubber.bytes.Load(),
		ScrubPasses:   c.scrubber.passes.Load(),
		Rotten:        c.scrubber.damaged.Load(),
	}
}

// maxChanges bounds the memory of the change log.
const maxChanges = 1 << 16

// blockKey names a block.
type blockKey struct{ file, index int64 }

// changeLog remembers which blocks changed last, not how: what they are now is
// looked up when somebody asks. So a block that changes often between two
// questions is there once.
type changeLog struct {
	mu struct {
		sync.Mutex
		keys    []blockKey // a ring: change n is keys[n%max]
		next    uint64     // number of the next change
		pending map[blockKey]struct{}
	}
	max uint64
}

func newChangeLog(max int) *changeLog {
	l := &changeLog{max: uint64(max)}
	l.mu.next = 1
	l.mu.pending = map[blockKey]struct{}{}
	return l
}

// note is called after a block has changed, not before: a question in between
// sees the new state or is followed by one that does.
func (l *changeLog) note(k blockKey) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, ok := l.mu.pending[k]; ok {
		return
	}
	if uint64(len(l.mu.keys)) < l.max {
		l.mu.keys = append(l.mu.keys, blockKey{})
	}
	at := &l.mu.keys[(l.mu.next-1)%l.max]
	delete(l.mu.pending, *at)
	*at = k
	l.mu.pending[k] = struct{}{}
	l.mu.next++
}

// since lists the blocks that changed after change number n, and the number to
// ask with next time.
func (l *changeLog) since(n uint64) (keys []blockKey, now uint64, complete bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.mu.pending)
	now = l.mu.next
	oldest := now - uint64(len(l.mu.keys))
	if n < oldest || n > now {
		return nil, now, false
	}
	seen := map[blockKey]struct{}{}
	for ; n < now; n++ {
		k := l.mu.keys[(n-1)%l.max]
		if _, ok := seen[k]; !ok {
			seen[k] = struct{}{}
			keys = append(keys, k)
		}
	}
	return keys, now, true
}

// Changes lists the blocks that changed since a number that an earlier call
// returned, and the number to ask with next time. If complete is false the
// changes are not known (the number is 0, of another life of the cache, or too
// long ago); the caller then takes Blocks, after this call, and goes on from
// now. A block's Bytes are those at the time of the call.
func (c *Cache) Changes(since uint64) (changes []BlockChange, now uint64, complete bool) {
	keys, now, complete := c.changes.since(since)
	for _, k := range keys {
		changes = append(changes, BlockChange{FileID: k.file, Index: k.index, Bytes: c.blockBytes(k)})
	}
	return changes, now, complete
}

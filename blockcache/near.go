package blockcache

import "iter"

// A near copy is a block that is cached only because it is read on this host: another worker has it, and is the one to ask.
// Near copies are evicted before all other blocks, and never make others go: they get room that is free below the high
// watermark, or that other near copies have. Their records have a mark of their own, so they are told apart after a restart,
// too. A block into which other bytes are put is no near copy any more.

// nearClass is the class of near copies in the order of eviction, before those of the policies.
const nearClass = -1

// PutNear is [File.Put] for bytes that another worker has, too.
func (f *File) PutNear(off int64, p []byte) (kept bool, err error) { return f.put(off, p, true) }

// MarkSpare says that another worker keeps a kept file too, and is the one to read it. It leaves the page cache now, and after [Cache.LetGo]
// it is evicted with the near copies, until it is read. A restart forgets the mark.
func (c *Cache) MarkSpare(id int64) {
	c.running.RLock()
	defer c.running.RUnlock()
	e := c.table.lookup(id)
	if e == nil || c.closed {
		return
	}
	e.mu.Lock()
	b := e.mu.body
	if b == nil || !b.kept.Load() {
		e.mu.Unlock()
		return
	}
	k := b.pinLocked(0)
	e.mu.Unlock()
	defer c.table.unpin(b, k)
	b.spare.Store(true)
	if files, err := c.fds.get(b); err == nil {
		files.data.dropPages()
		c.fds.release(files)
	}
}

// IsNear says whether a block is cached as a near copy.
func (c *Cache) IsNear(id, index int64) (near bool) {
	c.table.withBody(id, func(b *body) {
		k := b.blocks.Get(index)
		near = k != nil && k.near.Load()
	})
	return near
}

// Own makes the near copies in a range ordinary blocks. After a restart they are near copies again.
func (f *File) Own(off, n int64) {
	info := f.entry.info
	if off < 0 || n <= 0 || off >= info.Length {
		return
	}
	var changed []*block
	f.entry.mu.Lock()
	if b := f.entry.mu.body; b != nil {
		for index := off / info.BlockSize; index <= (min(off+n, info.Length)-1)/info.BlockSize; index++ {
			if k := b.blocks.Get(index); k != nil && k.near.Swap(false) {
				changed = append(changed, k)
			}
		}
	}
	f.entry.mu.Unlock()
	for _, k := range changed {
		k.body.dir.touch(k, f.cache.touches.Add(1))
		f.cache.changes.note(blockKey{info.ID, k.index})
	}
}

// HasNearRoom says whether the missing rest of the file could be cached as near copies, if those of other files went.
func (f *File) HasNearRoom() bool {
	info := f.entry.info
	f.entry.mu.Lock()
	b := f.entry.mu.body
	var charge, near int64
	if b != nil {
		charge = b.charge
		for _, k := range b.blocks.All() {
			if k.near.Load() {
				near += k.charge.Load()
			}
		}
	}
	f.entry.mu.Unlock()
	if b == nil {
		return chooseDir(f.cache.tiers, info, true) != nil
	}
	s := b.dir.state()
	others := s.used - s.owed - (s.near - near)
	return others+whole(info)-charge <= int64(b.dir.tier.high*float64(s.limit))
}

// mixLocked says that bytes are about to be put into the block.
func (k *block) mixLocked(near bool) {
	if !near || k.charge.Load() == 0 {
		k.near.Store(near)
	}
}

// isPinned says whether the block must stay, see [Cache.Pin].
func (k *block) isPinned() bool { return k.body.pinned.Load() && !k.near.Load() }

// coldestLocked yields the blocks of a directory in the order of eviction, each with its class.
func (d *dir) coldestLocked() iter.Seq2[int, *row] {
	return func(yield func(int, *row) bool) {
		for _, k := range classes(&d.mu.near) {
			if !yield(nearClass, k) {
				return
			}
		}
		d.mu.policy.coldest()(yield)
	}
}

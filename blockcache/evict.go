package blockcache

import (
	"context"
	"errors"
	"os"
	"slices"
	"syscall"
	"time"
)

// roundInterval is how often the evictor checks the disks: for space that others took or freed, and for unlinked files that
// were closed.
const roundInterval = time.Second

// evictBatch is how many blocks of a directory are chosen at once.
const evictBatch = 4096

// run keeps the clocks of the evictors, and starts their rounds.
func (c *Cache) run(ctx context.Context) {
	tick := time.NewTicker(roundInterval)
	defer tick.Stop()
	var ages ages
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.kick:
		case <-tick.C:
			idle, expired := ages.next(c.touches.Load(), c.past.now())
			for _, d := range c.dirs {
				d.age(idle, expired)
			}
			if c.hot != nil {
				c.demotions.Store(moveRate)
			}
		}
		c.checkShared()
		for _, d := range c.dirs {
			notify(d.kick)
		}
	}
}

// runEvictor is the evictor of one directory, so a slow disk holds up no other.
func (c *Cache) runEvictor(ctx context.Context, d *dir) {
	for received(ctx, d.kick) {
		c.checkDir(d)
		if c.evicts || c.aboveQuota() {
			c.drain(ctx, d)
		}
	}
}

// wake starts a round of the evictor soon.
func (c *Cache) wake() { notify(c.kick) }

// notify leaves a token in a channel that holds one.
func notify(kick chan<- struct{}) {
	select {
	case kick <- struct{}{}:
	default:
	}
}

// checkDirs updates what is known of shared files and free disk space.
func (c *Cache) checkDirs() {
	c.checkShared()
	for _, d := range c.dirs {
		c.checkDir(d)
	}
}

func (c *Cache) checkShared() {
	for _, b := range c.shared.poll() {
		c.verifyChanged(b)
	}
}

func (c *Cache) checkDir(d *dir) {
	if d.isHung() {
		return
	}
	c.releaseOrphans(d)
	if d.checkPack() {
		d.cleared.Store(true)
	}
	if d.isFailed() || c.checkInPlace(d) != nil {
		return
	}
	d.spare.Store(c.neighbor.needsOn(d.marks.device))
	if err := d.measure(); judge(err) == faultDevice {
		c.failDir(d, err)
	}
}

// needsOn is how many bytes the neighbor needs of a file system.
func (n Neighbor) needsOn(device uint64) int64 {
	if n.Needs == 0 {
		return 0
	}
	if its, err := deviceOf(n.Path); err != nil || its != device {
		return 0
	}
	return n.Needs
}

// releaseOrphans closes the unlinked files that no other process has open any more, and releases their space.
func (c *Cache) releaseOrphans(d *dir) {
	d.mu.Lock()
	orphans := slices.Clone(d.mu.orphans)
	d.mu.Unlock()
	for _, o := range orphans {
		if !o.pair.data.lockAlone() {
			continue
		}
		c.fds.release(o.pair)
		d.mu.Lock()
		d.mu.orphans = slices.DeleteFunc(d.mu.orphans, func(x orphan) bool { return x.pair == o.pair })
		d.mu.owed -= o.charge
		d.mu.Unlock()
		c.fds.whenClosed(o.pair.body, func() { d.release(o.charge) })
	}
}

// round drains all directories.
func (c *Cache) round(ctx context.Context) {
	for _, d := range c.dirs {
		c.drain(ctx, d)
	}
}

// drain evicts a directory's part of what brings it and its tier from the high watermark down to the low one, as far as it can.
func (c *Cache) drain(ctx context.Context, d *dir) {
	c.evictOverdrawn(d)
	var draining *dir
	for freed := int64(1); freed > 0 && d != c.spool; {
		own := slices.DeleteFunc(d.tier.victims(draining), func(v candidate) bool { return v.dir != d })
		if freed, draining = 0, nil; len(own) == evictBatch {
			draining = d
		}
		for _, v := range own {
			if ctx.Err() != nil {
				return
			}
			freed += c.withBlock(v, c.demoteOrEvict)
		}
	}
}

func (c *Cache) demoteOrEvict(v candidate) (freed int64) {
	if moved := c.demote(v); moved > 0 {
		return moved
	}
	v.dir.evicting.Lock()
	defer v.dir.evicting.Unlock()
	return c.evict(v)
}

// victims returns the next blocks to evict. draining is a directory whose last batch was full, or nil.
func (t *tier) victims(draining *dir) []candidate {
	s := statesOf([]*tier{t})[0]
	for i, d := range t.dirs {
		s.dirs[i].draining = d == draining
	}
	tier, dirs := s.needs()
	for i, d := range t.dirs {
		s.dirs[i].cold = d.surplus(max(tier, dirs[i]))
	}
	return plan([]tierState{s})
}

// statesOf is what decisions are made on.
func statesOf(of []*tier) []tierState {
	tiers := make([]tierState, len(of))
	for i, t := range of {
		tiers[i] = tierState{high: t.high, low: t.low}
		for _, d := range t.dirs {
			tiers[i].dirs = append(tiers[i].dirs, d.state())
		}
	}
	return tiers
}

// evict is evictBlock for a block that has to make room, which the policy remembers.
func (c *Cache) evict(v candidate) int64 {
	return c.withBlock(v, func(v candidate) (freed int64) {
		if freed = c.evictBlock(v.block); freed > 0 {
			v.dir.evicted(v)
		}
		return freed
	})
}

// evictBlock frees a block that is not in use and returns how many bytes were
// given back: the records first, then the space. The last block of a file takes
// the pair with it, as does any block whose space cannot be freed alone.
func (c *Cache) evictBlock(k *block) (freed int64) {
	b, e := k.body, k.body.entry
	if !c.readDeferred(b) {
		return 0
	}
	files, err := c.fds.get(b)
	if err != nil {
		c.openFailed(b, err)
		return 0
	}
	e.names.Lock()
	defer e.names.Unlock()
	e.mu.Lock()
	if b.gone || k.evicting || k.pins.Load() > 0 || k.charge.Load() == 0 || b.kept.Load() || k.isPinned() {
		e.mu.Unlock()
		c.fds.release(files)
		return 0
	}
	if b.blocks.Len() == 1 || b.dir.noPunch.Load() {
		return c.evictBodyLocked(b, files)
	}
	c.countEvicted(1, k.bytes)
	runs := b.startEvictLocked(k)
	seen := b.checkUnchangedLocked(files)
	e.mu.Unlock()
	c.changes.note(blockKey{e.info.ID, k.index})

	b.noteChanged()
	err = c.free(files, e.info, k.index, runs)
	if judge(err) == faultDevice {
		c.failDir(b.dir, err)
	}
	if errors.Is(err, syscall.EOPNOTSUPP) || errors.Is(err, syscall.ENOSYS) {
		b.dir.noPunch.Store(true)
	}
	e.mu.Lock()
	if err != nil {
		return c.evictBodyLocked(b, files)
	}
	if now, err := files.data.stat(); err == nil && seen == nil {
		b.written = max(b.written, now.changed) // by the hole
	}
	freed, empty := b.endEvictLocked(k, runs)
	if empty {
		return freed + c.evictBodyLocked(b, files)
	}
	e.mu.Unlock()
	c.fds.release(files)
	return freed
}

// evictBodyLocked is unlinkLocked, counted.
func (c *Cache) evictBodyLocked(b *body, files *pair) (freed int64) {
	if !b.gone {
		blocks := 0
		for _, k := range b.blocks.All() {
			if k.bytes > 0 {
				blocks++
			}
		}
		c.countEvicted(blocks, b.bytesLocked())
		freed = b.charge
	}
	c.unlinkLocked(b, files)
	return freed
}

func (c *Cache) countEvicted(blocks int, bytes int64) {
	c.counts.evictedBlocks.Add(int64(blocks))
	c.counts.evictedBytes.Add(bytes)
}

// run is a run of chunks.
type run struct{ first, n int64 }

// startEvictLocked takes every chunk of a block that has space on disk out of service, and returns where they are.
func (b *body) startEvictLocked(k *block) (runs []run) {
	k.evicting = true
	k.bytes = 0
	first, end := b.entry.info.blockChunks(k.index)
	for chunk := first; chunk < end; chunk++ {
		if !onDisk(b.slotLocked(chunk)) {
			continue
		}
		b.setSlotLocked(chunk, evicting)
		if last := len(runs) - 1; last >= 0 && runs[last].first+runs[last].n == chunk {
			runs[last].n++
		} else {
			runs = append(runs, run{chunk, 1})
		}
	}
	return runs
}

// endEvictLocked ends what startEvictLocked began. If the body is gone, its space is released when it is retired.
func (b *body) endEvictLocked(k *block, runs []run) (freed int64, empty bool) {
	for _, r := range runs {
		for chunk := r.first; chunk < r.first+r.n; chunk++ {
			b.setSlotLocked(chunk, absent)
		}
	}
	k.evicting = false
	if b.gone {
		return 0, false
	}
	freed = k.charge.Swap(0)
	b.charge -= freed
	b.dir.release(freed)
	b.sweepLocked(k)
	return freed, b.blocks.Len() == 0
}

// errHeld says that another process may have the file open.
var errHeld = errors.New("another process has the file open")

// free clears the block's records, and then its space unless somebody else may
// be reading it.
func (c *Cache) free(files *pair, info FileInfo, index int64, runs []run) error {
	for _, r := range runs {
		if _, err := files.index.WriteAt(make([]byte, 8*r.n), slotOffset(r.first)); err != nil {
			return err
		}
	}
	if !files.data.lockAlone() {
		return errHeld
	}
	defer files.data.unlock()
	first, end := info.blockChunks(index)
	return files.data.punch(first*ChunkSize, (end-first)*ChunkSize)
}

// unlinkLocked takes the pair off the disk. Calls under way finish on the open
// files. It is called with entry.names and entry.mu held, releases the latter,
// and takes over the caller's use of files, which may be nil.
func (c *Cache) unlinkLocked(b *body, files *pair) {
	e, d := b.entry, b.dir
	if b.gone {
		e.mu.Unlock()
		if files != nil {
			c.fds.release(files)
		}
		return
	}
	b.witness = files
	keys, idle := b.detachLocked()
	e.mu.unlinking++
	e.mu.Unlock()
	c.noteAll(keys)
	b.noteChanged()
	err := b.unlink()
	e.mu.Lock()
	e.mu.unlinking--
	e.mu.Unlock()
	if judge(err) == faultDevice {
		c.failDir(d, err)
	}
	if idle {
		c.retire(b)
	} else {
		c.fds.forget(b)
	}
	c.forgetIdle(e)
}

// removeBoth unlinks two files, in order: data without an index is a known
// relict, an index without data is a loss to report.
func removeBoth(index, data string) error {
	err := os.Remove(index)
	if err2 := os.Remove(data); err == nil || os.IsNotExist(err) {
		err = err2
	}
	if os.IsNotExist(err) {
		return nil
	}
	return err
}

// detachLocked makes the body gone and returns the blocks that vanish. idle
// says that no call is under way on it: the caller retires it, otherwise the
// last call does.
func (b *body) detachLocked() (keys []blockKey, idle bool) {
	if b.entry.mu.body == b {
		b.entry.mu.body = nil
	}
	b.gone = true
	b.countKept(false)
	for _, k := range b.blocks.All() {
		b.dir.retire(k)
		keys = append(keys, blockKey{b.entry.info.ID, k.index})
	}
	return keys, b.pins == 0
}

// retire gives back a gone body's space once nobody holds it: neither a call
// (there is none any more) nor a descriptor elsewhere.
func (c *Cache) retire(b *body) {
	if b.packed != nil {
		b.dir.removeRecord(b.entry.info.ID, *b.packed)
		return
	}
	c.fds.forget(b)
	c.shared.drop(b)
	if w := b.witness; w != nil {
		if !w.data.lockAlone() {
			b.dir.addOrphan(orphan{w, b.charge})
			return
		}
		c.fds.release(w)
	}
	c.fds.whenClosed(b, func() { b.dir.release(b.charge) })
}

// addOrphan lists an unlinked file that another process has open.
func (d *dir) addOrphan(o orphan) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.orphans = append(d.mu.orphans, o)
	d.mu.owed += o.charge
}

// unpin ends a call on a body.
func (c *Cache) unpin(b *body, k *block) {
	b.entry.mu.Lock()
	last, empty := b.unpinLocked(k)
	b.entry.mu.Unlock()
	switch {
	case last:
		c.retire(b)
	case empty:
		c.dropBody(b, func() bool { return b.blocks.Len() == 0 })
	}
}

func (c *Cache) noteAll(keys []blockKey) {
	for _, k := range keys {
		c.changes.note(k)
	}
}

package blockcache

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"syscall"
)

// evictor frees space: in rounds, down to the low watermark, and at once for a writer that finds a directory full.
type evictor struct {
	*resources
	table  *fileTable
	demote func(candidate) (freed int64) // see [mover.demote]

	evicts bool          // the policy evicts
	kick   chan struct{} // starts a round; holds one

	evictedBlocks, evictedBytes atomic.Int64
}

// evictBatch is how many blocks of a directory are chosen at once.
const evictBatch = 4096

// wake starts a round of the evictor soon.
func (ev *evictor) wake() { notify(ev.kick) }

// round drains all directories.
func (ev *evictor) round(ctx context.Context) {
	for _, d := range ev.dirs {
		ev.drain(ctx, d)
	}
}

// drain evicts a directory's part of what brings it and its tier from the high watermark down to the low one, as far as it can.
func (ev *evictor) drain(ctx context.Context, d *dir) {
	ev.evictOverdrawn(d)
	var draining *dir
	for freed := int64(1); freed > 0 && d != ev.spool; {
		own := slices.DeleteFunc(d.tier.victims(draining), func(v candidate) bool { return v.dir != d })
		if freed, draining = 0, nil; len(own) == evictBatch {
			draining = d
		}
		for _, v := range own {
			if ctx.Err() != nil {
				return
			}
			freed += ev.table.withBlock(v, ev.demoteOrEvict)
		}
	}
}

func (ev *evictor) demoteOrEvict(v candidate) (freed int64) {
	if moved := ev.demote(v); moved > 0 {
		return moved
	}
	v.dir.evicting.Lock()
	defer v.dir.evicting.Unlock()
	return ev.evict(v)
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
func (ev *evictor) evict(v candidate) int64 {
	return ev.table.withBlock(v, func(v candidate) (freed int64) {
		if freed = ev.evictBlock(v.block); freed > 0 {
			v.dir.evicted(v)
		}
		return freed
	})
}

// evictBlock frees a block that is not in use and returns how many bytes were
// given back: the records first, then the space. The last block of a file takes
// the pair with it, as does any block whose space cannot be freed alone.
func (ev *evictor) evictBlock(k *block) (freed int64) {
	b, e := k.body, k.body.entry
	if !ev.table.readDeferred(b) {
		return 0
	}
	files, err := ev.fds.get(b)
	if err != nil {
		ev.table.openFailed(b, err)
		return 0
	}
	e.names.Lock()
	defer e.names.Unlock()
	e.mu.Lock()
	if b.gone || k.evicting || k.pins.Load() > 0 || k.charge.Load() == 0 || b.kept.Load() || k.isPinned() {
		e.mu.Unlock()
		ev.fds.release(files)
		return 0
	}
	if b.blocks.Len() == 1 || b.dir.noPunch.Load() {
		return ev.evictBodyLocked(b, files)
	}
	ev.countEvicted(1, k.bytes)
	runs := b.startEvictLocked(k)
	seen := b.checkUnchangedLocked(files)
	e.mu.Unlock()
	ev.changes.note(blockKey{e.info.ID, k.index})

	b.noteChanged()
	err = files.free(e.info, k.index, runs)
	if judge(err) == faultDevice {
		ev.table.failDir(b.dir, err)
	}
	if errors.Is(err, syscall.EOPNOTSUPP) || errors.Is(err, syscall.ENOSYS) {
		b.dir.noPunch.Store(true)
	}
	e.mu.Lock()
	if err != nil {
		return ev.evictBodyLocked(b, files)
	}
	if now, err := files.data.stat(); err == nil && seen == nil {
		b.written = max(b.written, now.changed) // by the hole
	}
	freed, empty := b.endEvictLocked(k, runs)
	if empty {
		return freed + ev.evictBodyLocked(b, files)
	}
	e.mu.Unlock()
	ev.fds.release(files)
	return freed
}

// evictBodyLocked is unlinkLocked, counted.
func (ev *evictor) evictBodyLocked(b *body, files *pair) (freed int64) {
	if !b.gone {
		blocks := 0
		for _, k := range b.blocks.All() {
			if k.bytes > 0 {
				blocks++
			}
		}
		ev.countEvicted(blocks, b.bytesLocked())
		freed = b.charge
	}
	ev.table.unlinkLocked(b, files)
	return freed
}

func (ev *evictor) countEvicted(blocks int, bytes int64) {
	ev.evictedBlocks.Add(int64(blocks))
	ev.evictedBytes.Add(bytes)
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
func (files *pair) free(info FileInfo, index int64, runs []run) error {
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

// reserve reserves n bytes of a directory, and evicts for them if need be. The space that it frees is earmarked, or writers that arrive
// meanwhile would take it. The caller holds no lock.
func (ev *evictor) reserve(d *dir, n int64, near bool) bool {
	if ev.reserveFree(d, n, near) {
		return true
	}
	d.evicting.Lock()
	defer d.evicting.Unlock()
	d.mu.Lock()
	d.mu.earmark = n
	d.mu.Unlock()
	ok := ev.makeRoom(d, n, near)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.earmark = 0; ok {
		ok, _ = d.reserveLocked(n, near)
	}
	return ok
}

// reserveFree reserves n bytes if they are free, and wakes the evictor above the high watermark. It does not wait.
func (ev *evictor) reserveFree(d *dir, n int64, near bool) bool {
	ok, full := d.reserve(n, near)
	if full {
		ev.wake()
	}
	return ok
}

// reserve takes n bytes out of the directory's room, all or none. full says that the evictor is wanted, which near copies
// never cause.
func (d *dir) reserve(n int64, near bool) (ok, full bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.reserveLocked(n, near)
}

func (d *dir) reserveLocked(n int64, near bool) (ok, full bool) {
	full = float64(d.mu.used-d.mu.owed+n) > d.tier.high*float64(d.mu.limit)
	if d.mu.failed != nil || d.mu.used+d.mu.earmark+n > d.mu.limit || near && (full || d.noPunch.Load()) {
		return false, !near
	}
	d.mu.used += n
	return true, full
}

// maxTries limits how often a writer evicts to get space: blocks of files that other processes have open free none.
const maxTries = 8

// makeRoom evicts just enough for n more bytes and reports whether there is space. Near copies are made room for by near
// copies only. The caller holds dir.evicting.
func (ev *evictor) makeRoom(d *dir, n int64, near bool) bool {
	for range maxTries {
		s := d.state()
		if near {
			s.limit, s.used = int64(d.tier.high*float64(s.limit)), s.used-s.owed
		}
		if s.used+n <= s.limit {
			return true
		}
		s.cold = d.cold(n - (s.limit - s.used))
		if near || !ev.evicts && d != ev.spool {
			s.cold = slices.DeleteFunc(s.cold, func(k candidate) bool { return k.heat.class != nearClass })
		}
		victims := planRoom(s, n)
		if victims == nil {
			return false
		}
		if victims[len(victims)-1].spared && ev.pollShared(s.cold) {
			continue
		}
		for _, v := range victims {
			ev.evict(v)
		}
	}
	return false
}

// pollShared reports whether other processes have closed the file of a candidate that is not spared, since the last poll.
func (ev *evictor) pollShared(cold []candidate) (closed bool) {
	for _, k := range cold {
		if k.block == nil {
			continue
		}
		if b := k.block.body; !k.spared && b.shared.Load() {
			ev.shared.pollBody(b) // a change is found again when the evictor looks
			closed = closed || !b.shared.Load()
		}
	}
	return closed
}

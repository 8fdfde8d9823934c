package blockcache

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/retry"
)

// mover moves completely cached files in the background. Under the adaptive policy they go up when they are used much more often
// than what a faster tier holds, and down instead of out while a slower tier has room. It also empties the spool (spool.go).
type mover struct {
	*resources
	table   *fileTable
	evictor *evictor
	keeper  *dirKeeper
	cache   *Cache // a move reads and writes as a caller does

	hot       *fileQueue    // files that may belong in a faster tier; nil: files do not move
	demotions atomic.Int64  // bytes that the evictor may still move down in this second
	spoolKick chan struct{} // wakes the goroutine that empties the spool; holds one
}

const (
	moveRate   = 64 << 20 // bytes a second, in each direction
	muchColder = 2        // a block makes way if its age is so many times the span of another file's last three uses
)

// promoteAll is the goroutine that moves hot files up. It waits a round, because a file that is just being read cannot move.
func (mv *mover) promoteAll(ctx context.Context) {
	tick := time.NewTicker(roundInterval)
	defer tick.Stop()
	pace := func(bytes int64) bool {
		return retry.Sleep(ctx, time.Duration(bytes)*time.Second/moveRate)
	}
	for received(ctx, tick.C) {
		for range len(mv.hot.next) {
			id := <-mv.hot.next
			mv.hot.remove(id)
			mv.promote(id, pace)
		}
	}
}

// promote moves a file to the fastest tier that has room for it, or much colder files. It calls pace for the bytes that it
// copies, and gives up when that is false.
func (mv *mover) promote(id int64, pace func(bytes int64) bool) {
	e := mv.table.hold(id)
	defer mv.table.release(e)
	if e == nil {
		return
	}
	b := e.body()
	if b == nil {
		return
	}
	mv.shared.pollBody(b) // a change is found again when the evictor looks
	span, hot := b.span()
	if !hot || !b.movable() {
		return
	}
	for i, t := range mv.tiers[:max(0, slices.Index(mv.tiers, b.dir.tier))] {
		for _, d := range t.dirs {
			s := d.state()
			need := s.used + whole(e.info) + s.limit/passingPart - int64(t.high*float64(s.limit))
			victims, ok := planPromotion(d.cold(need), need, muchColder*span)
			if !ok || s.limit == 0 {
				continue
			}
			for _, v := range victims {
				mv.table.withBlock(v, func(v candidate) int64 { return mv.makeWay(v, mv.tiers[i+1:], pace) })
			}
			_ = mv.move(b, d, pace) // or it stays where it is
			return
		}
	}
}

// span is the longest time that the last three uses of a block of the file have taken. hot is false if one has had fewer.
func (b *body) span() (span uint64, hot bool) {
	blocks := b.entry.blocksIn(0, b.entry.info.Length)
	b.dir.mu.Lock()
	defer b.dir.mu.Unlock()
	for _, k := range blocks {
		if k.body != b || k.standing.earlier == 0 {
			return 0, false
		}
		span = max(span, k.standing.distance+k.standing.earlier)
	}
	return span, true
}

// makeWay moves the file of a block to one of the slower tiers, or else evicts the block.
func (mv *mover) makeWay(v candidate, slower []*tier, pace func(bytes int64) bool) (freed int64) {
	b := v.block.body
	if to := chooseDir(slower, b.entry.info, false); to != nil && mv.move(b, to, pace) == nil {
		return v.bytes
	}
	b.dir.evicting.Lock()
	defer b.dir.evicting.Unlock()
	return mv.evictor.evict(v)
}

// demote moves the file of a block that is to be evicted to a slower tier that has room, and returns how many bytes that has
// freed. The evictor cannot wait, so it moves only what is left of the budget of this second.
func (mv *mover) demote(v candidate) (freed int64) {
	b := v.block.body
	slower, need := mv.tiers[slices.Index(mv.tiers, b.dir.tier)+1:], whole(b.entry.info)
	if len(slower) == 0 || need > mv.demotions.Load() {
		return 0
	}
	t, d, ok := planRoomy(statesOf(slower), need+pageSize)
	if !ok || mv.move(b, slower[t].dirs[d], func(int64) bool { return true }) != nil {
		return 0
	}
	mv.demotions.Add(-max(need, scrubLeast))
	return need
}

// errStays says that a file cannot be moved now.
var errStays = errors.New("the file is incomplete, open in another process, a near copy, or the only copy")

// movable reports whether a body can be moved to another tier.
func (b *body) movable() bool {
	b.entry.mu.Lock()
	defer b.entry.mu.Unlock()
	for _, k := range b.blocks.All() {
		if k.near.Load() {
			return false
		}
	}
	return !b.gone && !b.kept.Load() && !b.shared.Load() && b.bytesLocked() == b.entry.info.Length
}

// move puts a copy in another directory in the place of a body. Readers find one of the two at any moment. If it fails, the body
// stays. It calls pace for the bytes that it copies, and gives up when that is false.
func (mv *mover) move(b *body, to *dir, pace func(bytes int64) bool) error {
	if !mv.table.readDeferred(b) || !b.movable() {
		return errStays
	}
	if err := mv.keeper.checkInPlace(to); err != nil {
		return err
	}
	info := b.entry.info
	if b.packed != nil && !to.packer.unable.Load() {
		if !pace(max(info.Length, scrubLeast)) {
			return syscall.ECANCELED
		}
		return mv.movePacked(b, to)
	}
	w, err := mv.cache.createIn([]*tier{{high: to.tier.high, dirs: []*dir{to}}}, info.ID, info.Length, false, nil)
	if err != nil {
		return err
	}
	return w.copyOf(b, make([]byte, min(info.Length, maxSpan*ChunkSize)), pace)
}

// copyOf writes the verified bytes of a body, and commits them in its place. It ends the writer.
func (w *Writer) copyOf(b *body, buf []byte, pace func(bytes int64) bool) error {
	defer w.Abort()
	c, info := w.cache, b.entry.info
	w.replaces = b
	for w.length < info.Length {
		c.running.RLock()
		n, ok := c.readSpan(b.entry, buf[:min(int64(len(buf)), info.Length-w.length)], w.length, false)
		c.running.RUnlock()
		if !ok {
			return ErrMiss
		}
		if _, err := w.Write(buf[:n]); err != nil {
			return err
		}
		if !pace(max(int64(n), scrubLeast)) {
			return syscall.ECANCELED
		}
	}
	return w.Commit()
}

// movePacked is move from one pack to another.
func (mv *mover) movePacked(old *body, to *dir) error {
	mv.running.RLock()
	defer mv.running.RUnlock()
	e := old.entry
	content := make([]byte, e.info.Length)
	if n, _ := mv.cache.readSpan(e, content, 0, false); n < len(content) {
		return ErrMiss
	}
	if !mv.evictor.reserve(to, packedCost(e.info)+pageSize, false) {
		return syscall.ENOSPC
	}
	err := mv.repack(old, to, content)
	switch {
	case err == errNoPack:
		to.packer.unable.Store(true)
	case judge(err) == faultSpace:
		to.full()
	case judge(err) == faultDevice:
		mv.table.failDir(to, err)
	}
	return err
}

// repack takes over the reserved space: the packedCost, and a page for the shard.
func (mv *mover) repack(old *body, to *dir, content []byte) error {
	e := old.entry
	e.names.Lock()
	defer e.names.Unlock()
	if e.body() != old {
		to.release(packedCost(e.info) + pageSize)
		return ErrMiss
	}
	made, err := to.makeShard(packName)
	if !made {
		to.release(pageSize)
	}
	if err != nil {
		to.release(packedCost(e.info))
		return err
	}
	b, err := to.packer.createPacked(e, content, false)
	if err != nil {
		return err
	}
	k := b.blocks.Get(0)
	e.mu.Lock()
	oldBlock := old.blocks.Get(0)
	if old.gone || to.isFailed() {
		e.mu.Unlock()
		mv.table.retire(b)
		return ErrMiss
	}
	b.pinned.Store(old.pinned.Load())
	e.mu.body, old.successor = b, b
	mv.table.unlinkLocked(old, nil)
	to.succeed(k, oldBlock, mv.touches.Add(1))
	return nil
}

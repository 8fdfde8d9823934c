package blockcache

import (
	"errors"
	"syscall"
)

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
func (c *Cache) move(b *body, to *dir, pace func(bytes int64) bool) error {
	if !c.readDeferred(b) || !b.movable() {
		return errStays
	}
	if err := c.checkInPlace(to); err != nil {
		return err
	}
	info := b.entry.info
	if b.packed != nil && !to.packer.unable.Load() {
		if !pace(max(info.Length, scrubLeast)) {
			return syscall.ECANCELED
		}
		return c.movePacked(b, to)
	}
	w, err := c.createIn([]*tier{{high: to.tier.high, dirs: []*dir{to}}}, info.ID, info.Length, false, nil)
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
func (c *Cache) movePacked(old *body, to *dir) error {
	c.running.RLock()
	defer c.running.RUnlock()
	e := old.entry
	content := make([]byte, e.info.Length)
	if n, _ := c.readSpan(e, content, 0, false); n < len(content) {
		return ErrMiss
	}
	if !c.reserve(to, packedCost(e.info)+pageSize, false) {
		return syscall.ENOSPC
	}
	err := c.repack(old, to, content)
	switch {
	case err == errNoPack:
		to.packer.unable.Store(true)
	case judge(err) == faultSpace:
		to.full()
	case judge(err) == faultDevice:
		c.failDir(to, err)
	}
	return err
}

// repack takes over the reserved space: the packedCost, and a page for the shard.
func (c *Cache) repack(old *body, to *dir, content []byte) error {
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
	b, err := c.createPacked(e, to, content, false)
	if err != nil {
		return err
	}
	k := b.blocks.Get(0)
	e.mu.Lock()
	oldBlock := old.blocks.Get(0)
	if old.gone || to.isFailed() {
		e.mu.Unlock()
		c.retire(b)
		return ErrMiss
	}
	b.pinned.Store(old.pinned.Load())
	e.mu.body, old.successor = b, b
	c.unlinkLocked(old, nil)
	to.succeed(k, oldBlock, c.touches.Add(1))
	return nil
}

// unlinkReplaced removes a body whose place another one has taken. The caller holds entry.names.
func (c *Cache) unlinkReplaced(old *body) {
	files, err := c.fds.getNamed(old)
	if err != nil {
		files = nil // then a holder goes unnoticed; it keeps its bytes all the same
	}
	old.entry.mu.Lock()
	c.unlinkLocked(old, files)
}

package blockcache

// Drop frees what is cached of a file and returns how many bytes that was. Calls
// under way on it finish; handles stay good and find nothing cached. A file on a hung disk goes when that recovers.
func (c *Cache) Drop(id int64) (bytes int64) {
	c.running.RLock()
	defer c.running.RUnlock()
	e := c.table.hold(id)
	defer c.table.release(e)
	if e == nil || c.closed || e.held().postpone(func() { c.dropEntry(e) }) {
		return 0
	}
	defer c.table.release(e)
	for _, d := range c.dirs {
		d.dropDormant(id) // a second copy
	}
	return c.table.drop(e)
}

// DropBlock frees one block and returns how many bytes that was: 0 if it is
// being read or written just now, or is kept.
func (c *Cache) DropBlock(id, index int64) (bytes int64) {
	c.running.RLock()
	defer c.running.RUnlock()
	e := c.table.hold(id)
	defer c.table.release(e)
	if e == nil || c.closed || e.postpone(func() { c.DropBlock(id, index) }) {
		return 0
	}
	e.mu.Lock()
	var k *block
	if b := e.mu.body; b != nil {
		if k = b.blocks.Get(index); k != nil {
			bytes = k.bytes
		}
	}
	e.mu.Unlock()
	if k == nil || c.evictor.evictBlock(k) == 0 {
		return 0
	}
	return bytes
}

// dropEntry is Drop of an entry, whatever its id stands for by now. It releases the entry.
func (c *Cache) dropEntry(e *entry) {
	defer c.table.release(e)
	c.running.RLock()
	defer c.running.RUnlock()
	if !c.closed {
		c.table.drop(e)
	}
}

func (ft *fileTable) drop(e *entry) int64 {
	var bytes int64
	for b := e.body(); b != nil; {
		bytes += ft.dropBody(b, func() bool { return true })
		e.mu.Lock()
		b = b.successor // it may have moved meanwhile
		e.mu.Unlock()
	}
	return bytes
}

// dropBody unlinks a body if, under its locks, the condition still holds. The
// caller holds no lock.
func (ft *fileTable) dropBody(b *body, still func() bool) (bytes int64) {
	files, err := ft.fds.get(b)
	if err != nil {
		files = nil // then a holder goes unnoticed; it keeps its bytes all the same
	}
	b.entry.names.Lock()
	defer b.entry.names.Unlock()
	b.entry.mu.Lock()
	if b.gone || !still() {
		b.entry.mu.Unlock()
		if files != nil {
			ft.fds.release(files)
		}
		return 0
	}
	bytes = b.bytesLocked()
	ft.unlinkLocked(b, files)
	return bytes
}

// openFailed does what an error on a body's files calls for, beyond a miss.
func (ft *fileTable) openFailed(b *body, err error) {
	switch judge(err) {
	case faultDevice:
		ft.failDir(b.dir, err)
	case faultFile:
		lost := ft.dropBody(b, func() bool { return true })
		if lost > 0 {
			ft.counts.damaged.Add((lost + ChunkSize - 1) / ChunkSize)
			ft.log.Warn("cannot read a cached file, dropped", "path", b.dataPath(), "err", err)
		}
	case faultCaller:
		ft.log.Debug("cannot use a cached file now", "err", err)
	}
}

// failDir takes a directory out of service: its blocks vanish, nothing on it is
// touched again.
func (ft *fileTable) failDir(d *dir, cause error) {
	d.mu.Lock()
	already := d.mu.failed != nil
	if !already {
		d.mu.failed = cause
		d.mu.used, d.mu.owed = 0, 0
	}
	d.mu.Unlock()
	if already {
		return
	}
	ft.log.Error("cache directory failed, out of service until restart", "path", d.path, "err", cause)
	d.forgetDormant(new(loss))
	defer d.packer.closePack()
	for _, e := range ft.entries() {
		e.mu.Lock()
		b := e.mu.body
		if b == nil || b.dir != d {
			e.mu.Unlock()
			continue
		}
		keys, idle := b.detachLocked()
		e.mu.Unlock()
		ft.noteAll(keys)
		if idle {
			ft.retire(b)
		} else {
			ft.fds.forget(b)
		}
		ft.forgetIdle(e)
	}
}

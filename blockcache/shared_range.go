package blockcache

import "os"

// SharedID identifies the data file behind a descriptor. If the same file is cached again later, it has another SharedID. 0
// is none.
type SharedID uint64

// OpenSharedRange is [Cache.OpenShared] for a file that may be partly cached. ready is how many of the n bytes from off on
// are verified: they may be read from the descriptor as long as it is open. file is nil if have already identifies the
// right descriptor.
//
// ErrMiss says that the byte at off is not cached, ErrUnverified that ReadAt must verify it first. ErrTooMany says that too
// much is shared already: shared files cannot be evicted, so they may take no more than half of a directory.
func (f *File) OpenSharedRange(off, n int64, have SharedID) (ready int64, file *os.File, lent SharedID, err error) {
	c, e := f.cache, f.entry
	c.running.RLock()
	defer c.running.RUnlock()
	if c.closed || f.released.Load() || off < 0 || n <= 0 || off >= e.info.Length {
		return 0, nil, 0, ErrMiss
	}
	b, err := c.ownBody(e)
	if err != nil {
		return 0, nil, 0, err
	}
	ready, file, lent, err = c.openSharedRange(b, off, min(n, e.info.Length-off), have)
	switch err {
	case nil, ErrMiss, ErrUnverified, ErrTooMany:
	default:
		c.openFailed(b, err)
		err = ErrMiss
	}
	return ready, file, lent, err
}

// openSharedRange holds entry.names, so that nothing is punched or unlinked between the check of the range and the lock of
// the descriptor.
func (c *Cache) openSharedRange(b *body, off, n int64, have SharedID) (ready int64, file *os.File, lent SharedID, err error) {
	b.entry.names.Lock()
	defer b.entry.names.Unlock()
	files, release, err := c.fds.dataNamed(b)
	if err != nil {
		return 0, nil, 0, err
	}
	defer release()
	ours, err := files.data.stat()
	if err != nil {
		return 0, nil, 0, err
	}
	lent = SharedID(ours.ino)
	ready, k, err := b.ready(files, off, n)
	if err != nil {
		return 0, nil, 0, err
	}
	if held := b.shared.Load(); lent != have || !held {
		if !held && (b.crowdsOut() || !c.shared.hasRoom(b)) {
			return 0, nil, 0, ErrTooMany
		}
		if file, err = c.openLocked(b, files, func(diskState) bool { return true }); err != nil {
			return 0, nil, 0, err
		}
	}
	b.dir.read(k, c.touches.Add(1), off, ready)
	return ready, file, lent, nil
}

// ready counts the verified bytes from off on, up to n and the end of the block k.
func (b *body) ready(files *pair, off, n int64) (ready int64, k *block, err error) {
	e := b.entry
	e.mu.Lock()
	defer e.mu.Unlock()
	if b.gone {
		return 0, nil, ErrMiss
	}
	if err := b.checkUnchangedLocked(files); err != nil {
		return 0, nil, err
	}
	first := off / ChunkSize
	k = b.blocks.Get(e.info.blockOf(first))
	if k == nil || !isRecord(b.slotLocked(first)) {
		return 0, nil, ErrMiss
	}
	_, end := e.info.blockChunks(k.index)
	at := first
	for at < end && at*ChunkSize < off+n && b.trustsLocked(at) {
		at++
	}
	if at == first {
		return 0, nil, ErrUnverified
	}
	return min(at*ChunkSize, off+n) - off, k, nil
}

// hasRoom reports whether one more partly cached file may be shared: the shared files of a directory, at their full length,
// may take no more than half of it.
func (h *sharedFiles) hasRoom(b *body) bool {
	limit := b.dir.state().limit
	fits := func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return len(h.mu.probes) < h.max && h.mu.bytes[b.dir]+whole(b.entry.info) <= limit/2
	}
	return fits() || h.pollNow() && fits()
}

// crowdsOut reports whether the rest of a file could be put only at the cost of blocks that the policy spares, if nothing of
// the file could be evicted meanwhile.
func (b *body) crowdsOut() bool {
	b.entry.mu.Lock()
	complete := b.bytesLocked() == b.entry.info.Length
	b.entry.mu.Unlock()
	d := b.dir
	d.mu.Lock()
	defer d.mu.Unlock()
	return !complete && d.adaptive != nil && whole(b.entry.info) > (d.mu.limit-d.adaptive.sparedBytes())/2
}

package blockcache

import "os"

// SharedID identifies the data file behind a descriptor. If the same file is cached again later, it has another SharedID. 0
// is none.
type SharedID uint64

// SharedRange is cached bytes that another process may read for as long as it has the descriptor.
type SharedRange struct {
	Ready int64    // how many, from the offset that was asked for
	Sums  []uint32 // the CRC-32C of each chunk that has some of them
	File  *os.File // nil: the reader has the descriptor already
	ID    SharedID // of the descriptor
}

// OpenSharedRange is [Cache.OpenShared] for up to n bytes of a file that may be partly cached. have is the descriptor that the reader
// has. verifies says that it compares all that it reads with the checksums.
//
// ErrMiss says that the byte at off is not cached. ErrTooMany says that too much is shared already: shared files cannot be evicted, so
// partly cached ones may take no more than half of a directory. A reader that does not verify may also get ErrUntrusted, or
// ErrUnverified until ReadAt has verified the byte.
func (f *File) OpenSharedRange(off, n int64, have SharedID, verifies bool) (SharedRange, error) {
	c, e := f.cache, f.entry
	c.running.RLock()
	defer c.running.RUnlock()
	if c.closed || f.released.Load() || off < 0 || n <= 0 || off >= e.info.Length {
		return SharedRange{}, ErrMiss
	}
	b, err := c.ownBody(e, verifies)
	if err != nil {
		return SharedRange{}, err
	}
	r, err := c.openSharedRange(b, off, min(n, e.info.Length-off), have, verifies)
	switch err {
	case nil:
		return r, nil
	case ErrMiss, ErrUnverified, ErrTooMany:
		return SharedRange{}, err
	}
	c.openFailed(b, err)
	return SharedRange{}, ErrMiss
}

// openSharedRange holds entry.names, so that nothing is punched or unlinked between the check of the range and the lock of
// the descriptor.
func (c *Cache) openSharedRange(b *body, off, n int64, have SharedID, verifies bool) (r SharedRange, err error) {
	b.entry.names.Lock()
	defer b.entry.names.Unlock()
	files, release, err := c.fds.dataNamed(b)
	if err != nil {
		return r, err
	}
	defer release()
	ours, err := files.data.stat()
	if err != nil {
		return r, err
	}
	sums, k, err := b.ready(files, off, n, verifies)
	if err != nil {
		return r, err
	}
	r = SharedRange{Ready: min(n, int64(len(sums))*ChunkSize-off%ChunkSize), Sums: sums, ID: SharedID(ours.ino)}
	if held := b.shared.Load(); r.ID != have || !held {
		if !held && !b.complete() && (b.crowdsOut() || !c.shared.hasRoom(b)) {
			return r, ErrTooMany
		}
		if r.File, err = c.openLocked(b, files, func(diskState) bool { return true }); err != nil {
			return r, err
		}
	}
	b.dir.read(k, c.touches.Add(1), off, r.Ready)
	return r, nil
}

// ready returns the checksums of the chunks that may be read from off on, for up to n bytes and to the end of the block k.
func (b *body) ready(files *pair, off, n int64, verifies bool) (sums []uint32, k *block, err error) {
	e := b.entry
	e.mu.Lock()
	defer e.mu.Unlock()
	if b.gone {
		return nil, nil, ErrMiss
	}
	if err := b.checkUnchangedLocked(files); err != nil {
		return nil, nil, err
	}
	first := off / ChunkSize
	k = b.blocks.Get(e.info.blockOf(first))
	if k == nil || !isRecord(b.slotLocked(first)) {
		return nil, nil, ErrMiss
	}
	_, end := e.info.blockChunks(k.index)
	for at := first; at < end && at*ChunkSize < off+n && isRecord(b.slotLocked(at)) && (verifies || b.trustsLocked(at)); at++ {
		sums = append(sums, uint32(b.slotLocked(at)))
	}
	if len(sums) == 0 {
		return nil, nil, ErrUnverified
	}
	return sums, k, nil
}

// complete reports whether all of the file is cached.
func (b *body) complete() bool {
	b.entry.mu.Lock()
	defer b.entry.mu.Unlock()
	return b.bytesLocked() == b.entry.info.Length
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
	d := b.dir
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.adaptive != nil && whole(b.entry.info) > (d.mu.limit-d.adaptive.sparedBytes())/2
}

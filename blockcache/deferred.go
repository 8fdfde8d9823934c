package blockcache

import "cmp"

// Reading the index of each pair would cost a start several seeks for each. So a pair that the catalog lists as complete, and that
// has both its names, comes into service without: its index is read when the file is first used, evicted or scrubbed. Only copies
// are not ranked, so they are not in the catalog, and a start reads their indexes.

// fewPairs are read at the start all the same.
const fewPairs = 64

// deferredBody returns such a body, or nil.
func (r *restoration) deferredBody(id int64) *body {
	saved := r.files[id]
	if len(r.files) <= fewPairs || len(saved) == 0 || r.changed[id] {
		return nil
	}
	info := saved[0].info
	blocks := info.blockOf(info.chunks()-1) + 1
	if int64(len(saved)) != blocks {
		return nil
	}
	b := newBody(&entry{info: info}, r.dir)
	b.deferred.Store(true)
	b.charge = overhead(info, r.dir.quota.Load()) + (indexSize(info)-1)/pageSize*pageSize
	for _, s := range saved {
		if !s.complete || s.info != info || s.place >= blocks || b.blocks.Get(s.place) != nil {
			return nil
		}
		k := &block{body: b, index: s.place}
		k.bytes = k.length()
		k.near.Store(s.class == nearClass)
		b.charge += k.charge.Add((k.bytes + pageSize - 1) / pageSize * pageSize)
		b.blocks.Set(k.index, k)
	}
	return b
}

// readDeferred reads the index of a body if that is still to do, and reports whether the body can be used. If the catalog was
// wrong, the body is replaced by what is on the disk. The caller holds no lock of its entry.
func (c *Cache) readDeferred(b *body) bool {
	if b == nil || !b.deferred.Load() {
		return true
	}
	if !b.dir.isHung() {
		c.openFailed(b, c.readIndex(b))
	}
	return !b.deferred.Load()
}

func (c *Cache) readIndex(b *body) error {
	e, d := b.entry, b.dir
	e.names.Lock()
	defer e.names.Unlock()
	if e.body() != b || !b.deferred.Load() {
		return nil
	}
	l, err := c.loadPair(d, e.info.ID)
	if err != nil || l.body == nil || l.body.entry.info != e.info {
		return cmp.Or(err, errLength)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	switch found := l.body; {
	case b.gone:
	case found.bytesLocked() == e.info.Length && !found.kept.Load():
		b.pages, b.paid, b.written = found.pages, found.paid, found.written
		b.deferred.Store(false)
	default:
		keys, _ := b.detachLocked()
		c.fds.forget(b)
		found.entry, e.mu.body, b.successor = e, found, found
		found.pinned.Store(b.pinned.Load())
		found.countKept(found.kept.Load())
		d.charge(found.charge - b.charge)
		c.rankFound(found)
		c.noteAll(keys)
	}
	return nil
}

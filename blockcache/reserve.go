package blockcache

import "slices"

// reserve reserves n bytes of a directory, and evicts for them if need be. The space that it frees is earmarked, or writers that arrive
// meanwhile would take it. The caller holds no lock.
func (c *Cache) reserve(d *dir, n int64, near bool) bool {
	if c.reserveFree(d, n, near) {
		return true
	}
	d.evicting.Lock()
	defer d.evicting.Unlock()
	d.mu.Lock()
	d.mu.earmark = n
	d.mu.Unlock()
	ok := c.makeRoom(d, n, near)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.earmark = 0; ok {
		ok, _ = d.reserveLocked(n, near)
	}
	return ok
}

// reserveFree reserves n bytes if they are free, and wakes the evictor above the high watermark. It does not wait.
func (c *Cache) reserveFree(d *dir, n int64, near bool) bool {
	ok, full := d.reserve(n, near)
	if full {
		c.wake()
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
func (c *Cache) makeRoom(d *dir, n int64, near bool) bool {
	for range maxTries {
		s := d.state()
		if near {
			s.limit, s.used = int64(d.tier.high*float64(s.limit)), s.used-s.owed
		}
		if s.used+n <= s.limit {
			return true
		}
		s.cold = d.cold(n - (s.limit - s.used))
		if near || !c.evicts && d != c.spool {
			s.cold = slices.DeleteFunc(s.cold, func(k candidate) bool { return k.heat.class != nearClass })
		}
		victims := planRoom(s, n)
		if victims == nil {
			return false
		}
		if victims[len(victims)-1].spared && c.pollShared(s.cold) {
			continue
		}
		for _, v := range victims {
			c.evict(v)
		}
	}
	return false
}

// pollShared reports whether other processes have closed the file of a candidate that is not spared, since the last poll.
func (c *Cache) pollShared(cold []candidate) (closed bool) {
	for _, k := range cold {
		if k.block == nil {
			continue
		}
		if b := k.block.body; !k.spared && b.shared.Load() {
			c.shared.pollBody(b) // a change is found again when the evictor looks
			closed = closed || !b.shared.Load()
		}
	}
	return closed
}

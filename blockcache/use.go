package blockcache

import (
	"cmp"
	"slices"
	"time"
)

// One reader touches a block many times: it is put in steps, ahead of the reader, and read in steps or through a descriptor.
// All that is one use. The next use begins when the byte that was read first is read again. So neither readahead, nor a
// prefetch, nor many slow readers side by side make a scan look like reuse.

// use is what is known of the latest use of a block. dir.mu guards it.
type use struct {
	first  int64 // the offset in the file that was read first; anyOffset: every read begins the next use
	read   int64 // bytes, in whole chunks
	unread int64 // bytes that were put and not read
	put    int64 // dir.mu.put at the latest touch
}

const anyOffset = -1

// begins reports whether a read begins another use of a block, which has a length and of which held bytes are cached. A reader
// that looks at the first bytes of a file, and then reads it, does not use it twice.
func (u use) begins(off, n, length, held int64) bool {
	return u.first == anyOffset || u.read > 0 && off <= u.first && u.first < off+n && u.read >= min(length/2, 2*held)
}

// hasReader reports whether a block was read, or fetched for a reader. One that was only written has none.
func (u use) hasReader() bool { return u.read > 0 || u.unread > 0 }

// note counts a read.
func (u *use) note(off, n int64) {
	if u.read == 0 {
		u.first = off
	}
	n = (n + ChunkSize - 1) / ChunkSize * ChunkSize
	u.read, u.unread = u.read+n, max(0, u.unread-n)
}

// length is how long a block is when all of it is cached.
func (k *block) length() int64 {
	info := k.body.entry.info
	return min(info.BlockSize, info.Length-k.index*info.BlockSize)
}

// put ranks a block into which n bytes were put.
func (d *dir) put(k *block, now uint64, n int64) {
	d.rank(k, now, func() {
		d.mu.put += max(n, pageSize)
		k.use.unread += n
		if k.body.entry.wanted.Load() > 0 {
			d.loadLocked(k)
		} else {
			d.mu.policy.touch(k)
		}
	})
}

// read ranks a block of which a reader got n bytes from an offset of the file on.
func (d *dir) read(k *block, now uint64, off, n int64) {
	k.body.entry.countRead(n)
	d.wasRead.Store(true)
	d.rank(k, now, func() {
		if d.adaptive == nil || k.queue() == nil || !k.use.begins(off, n, k.length(), k.charge.Load()) {
			k.use.note(off, n)
			d.mu.policy.touch(k)
			return
		}
		k.use.read = 0
		k.use.note(off, n)
		d.adaptive.reuse(k)
		if d.hot != nil && k.standing.earlier > 0 {
			d.hot.add(k.body.entry.info.ID)
		}
	})
}

// readWhole is read for all of a block.
func (d *dir) readWhole(k *block, now uint64) {
	d.read(k, now, k.index*k.body.entry.info.BlockSize, k.length())
}

func (d *dir) loadLocked(k *block) {
	k.use.unread = 0 // no reader is waiting
	if d.adaptive != nil {
		d.adaptive.load(k)
	} else {
		d.mu.policy.touch(k)
	}
}

// succeed ranks a block that has taken the place of another one, which has the same bytes.
func (d *dir) succeed(k, old *block, now uint64) {
	from := old.body.dir
	from.mu.Lock()
	use, standing := old.use, old.standing
	from.mu.Unlock()
	d.rank(k, now, func() {
		k.use = use
		if d.adaptive != nil && from.adaptive != nil {
			d.adaptive.succeed(k, standing)
		} else {
			d.mu.policy.touch(k)
		}
	})
}

// Served says that a reader got n bytes of one block of a file from memory, while they were being put.
func (c *Cache) Served(id, off, n int64) {
	e := c.table.hold(id)
	defer c.table.release(e)
	if e == nil {
		return
	}
	e.countRead(n)
	for _, k := range e.blocksIn(off, 1) {
		d := k.body.dir
		d.mu.Lock()
		k.use.note(off, n)
		d.mu.Unlock()
	}
}

// Used says that a file was read where the cache does not see it, as from the pages of a kernel.
func (c *Cache) Used(id int64) {
	if e := c.table.hold(id); e != nil {
		defer c.table.release(e)
		for _, k := range e.blocksIn(0, e.info.Length) {
			k.body.dir.readWhole(k, c.touches.Add(1))
		}
	}
}

// Want says that somebody has asked for a range to be cached. What is cached of it, and what is put into the file until the
// handle is released, ranks with the blocks that were used last and most.
func (f *File) Want(off, n int64) {
	if !f.wants.Swap(true) {
		f.entry.wanted.Add(1)
	}
	for _, k := range f.entry.blocksIn(off, n) {
		d := k.body.dir
		d.rank(k, f.cache.touches.Add(1), func() { d.loadLocked(k) })
	}
}

// blocksIn are the blocks of a range that have space on disk, in order.
func (e *entry) blocksIn(off, n int64) (blocks []*block) {
	if off < 0 || n <= 0 || off >= e.info.Length {
		return nil
	}
	first, last := off/e.info.BlockSize, (off+min(n, e.info.Length-off)-1)/e.info.BlockSize
	e.mu.Lock()
	defer e.mu.Unlock()
	b := e.mu.body
	if b == nil {
		return nil
	}
	add := func(k *block) {
		if k != nil && first <= k.index && k.index <= last && k.charge.Load() > 0 {
			blocks = append(blocks, k)
		}
	}
	if first == last {
		add(b.blocks.Get(first))
		return blocks
	}
	for _, k := range b.blocks.All() {
		add(k)
	}
	slices.SortFunc(blocks, func(x, y *block) int { return cmp.Compare(x.index, y.index) })
	return blocks
}

const (
	busyRounds  = 3              // of the evictor: a block that was not touched for so long is not being read
	expireAfter = 24 * time.Hour // without a use, a block gives way to any other

	unreadPart = 4  // of a directory: the newest bytes, within which blocks wait for their readers
	newestPart = 64 // of a directory: the newest bytes, which a reader may be about to read by itself
	newestMost = 8 << 20
)

// busyLocked reports whether a block is being read just now, or is about to be. Only the adaptive policy needs to know: it evicts
// new blocks before old ones.
func (d *dir) busyLocked(r *row, u use, open bool) bool {
	if d.adaptive == nil || r.touched <= d.mu.idle {
		return false
	}
	since, limit := d.mu.put-u.put, d.mu.limit
	return open || u.hasReader() && since < max(limit/newestPart, min(4*limit/newestPart, newestMost)) || u.unread > 0 && since < limit/unreadPart
}

// UnreadRoom is how many bytes can be put ahead of their readers. If there are more, some may be evicted before they are read.
func (c *Cache) UnreadRoom() (bytes int64) {
	for _, t := range c.tiers {
		for _, d := range t.dirs {
			bytes += d.state().limit / unreadPart
		}
	}
	return bytes
}

// ages translates the evictor's rounds into the two clocks that rank blocks.
type ages struct {
	rounds  int
	touches [busyRounds]uint64              // resources.touches in each of the last rounds
	hours   [expireAfter / time.Hour]uint64 // the time of the history in each of the last hours
	expired uint64
}

// next notes a round. It returns the touches before which blocks are idle, and the time before which they have expired.
func (a *ages) next(touches, now uint64) (idle, expired uint64) {
	const perHour = int(time.Hour / roundInterval)
	at := &a.touches[a.rounds%busyRounds]
	idle, *at = *at, touches
	if a.rounds%perHour == 0 {
		at := &a.hours[a.rounds/perHour%len(a.hours)]
		a.expired, *at = *at, now
	}
	a.rounds++
	return idle, a.expired
}

// pressure tells a burst of reads from steady ones. Busy blocks may lift a directory above its high watermark for a few rounds.
// Under steady reads new ones keep coming, so spared blocks must make room for them.
type pressure struct {
	put    int64 // dir.mu.put in the last round
	rounds int   // with puts above the watermark, since the directory was last at rest below it
}

func (p *pressure) note(put int64, aboveHigh bool) {
	switch {
	case aboveHigh && put != p.put:
		p.rounds++
	case !aboveHigh && put == p.put:
		p.rounds = 0
	}
	p.put = put
}

func (p *pressure) steady() bool { return p.rounds >= busyRounds }

// age tells a directory what [ages.next] returned.
func (d *dir) age(idle, expired uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.idle = max(d.mu.idle, idle)
	d.mu.pressure.note(d.mu.put, float64(d.mu.used-d.mu.owed) > d.tier.high*float64(d.mu.limit))
	if d.adaptive != nil {
		d.adaptive.expire(expired)
	}
}

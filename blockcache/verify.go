package blockcache

import (
	"context"
	"sync"
)

// trustsLocked reports whether a chunk was written or verified since the cache was opened.
func (b *body) trustsLocked(chunk int64) bool {
	p, s := slotOf(chunk)
	pg := b.pages.Get(p)
	return pg != nil && pg.trusted[s/64]&(1<<(s%64)) != 0
}

// trustLocked marks a chunk as verified, if it still has the record that was checked.
func (b *body) trustLocked(chunk int64, record uint64) {
	p, s := slotOf(chunk)
	pg := b.pages.Get(p)
	if pg == nil || !isRecord(record) || pg.slots[s] != record || b.trustsLocked(chunk) {
		return
	}
	pg.trusted[s/64] |= 1 << (s % 64)
	b.trusted++
}

// distrustLocked marks all chunks as not verified, as after a restart.
func (b *body) distrustLocked() {
	for _, pg := range b.pages.All() {
		pg.trusted = [pageSlots / 64]uint64{}
	}
	b.trusted = 0
}

// trust marks the chunks in the first good bytes of a span as verified.
func (s span) trust(good int) {
	if s.trusted || good == 0 {
		return
	}
	e := s.body.entry
	e.mu.Lock()
	defer e.mu.Unlock()
	for j := range min((good+ChunkSize-1)/ChunkSize, len(s.records)) {
		s.body.trustLocked(s.first+int64(j), s.records[j])
	}
}

// maxQueued is how many files can wait in a queue. Further requests must be repeated.
const maxQueued = 256

// fileQueue holds the files that wait to be verified or moved, each once.
type fileQueue struct {
	next chan int64
	mu   struct {
		sync.Mutex
		waiting map[int64]bool
	}
}

func newFileQueue() *fileQueue {
	d := &fileQueue{next: make(chan int64, maxQueued)}
	d.mu.waiting = map[int64]bool{}
	return d
}

func (d *fileQueue) add(id int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.waiting[id] {
		return
	}
	select {
	case d.next <- id:
		d.mu.waiting[id] = true
	default:
	}
}

func (d *fileQueue) remove(id int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.mu.waiting, id)
}

// verify verifies the queued files, one at a time, until ctx ends.
func (c *Cache) verify(ctx context.Context) {
	buf := make([]byte, maxSpan*ChunkSize)
	for {
		select {
		case <-ctx.Done():
			return
		case id := <-c.unverified.next:
			for off, left := int64(0), c.verifyBudget(id); off >= 0 && left > 0 && ctx.Err() == nil; left -= int64(len(buf)) {
				off = c.verifyFrom(id, off, buf)
			}
			c.unverified.remove(id)
		}
	}
}

// verifyBudget is how many bytes one request for a descriptor has verified: twice as many as are already, by readers or by earlier
// requests. So a look at a footer does not read the file, and a file in use is soon done.
func (c *Cache) verifyBudget(id int64) int64 {
	e := c.table.lookup(id)
	if e == nil {
		return 0
	}
	if e.verifyAll.Swap(false) {
		return maxLength
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.body == nil {
		return 0
	}
	return max(maxSpan, 2*e.mu.body.trusted) * ChunkSize
}

// verifyFrom verifies a part of a file from off on, and returns where to continue, or a negative number at the end.
func (c *Cache) verifyFrom(id, off int64, buf []byte) (next int64) {
	c.running.RLock()
	defer c.running.RUnlock()
	e := c.table.lookup(id)
	if e == nil || c.closed {
		return -1
	}
	off, ok := e.nextUnverified(off)
	if !ok {
		return -1
	}
	n, ok := c.readSpan(e, buf[:min(int64(len(buf)), e.info.Length-off)], off, false)
	if !ok {
		return -1 // it is not whole any more
	}
	return off + int64(n)
}

// nextUnverified finds the first chunk from off on that is not verified.
func (e *entry) nextUnverified(off int64) (at int64, ok bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	b := e.mu.body
	if b == nil || b.trusted == e.info.chunks() {
		return 0, false
	}
	for chunk := off / ChunkSize; chunk < e.info.chunks(); chunk++ {
		if !b.trustsLocked(chunk) {
			return chunk * ChunkSize, true
		}
	}
	return 0, false
}

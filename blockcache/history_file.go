package blockcache

import (
	"math/bits"
	"os"
	"path/filepath"
)

const historyName = "history"

func (d *dir) historyPath() string { return filepath.Join(d.path, historyName) }

// historyDir is where the history is stored: in the slowest tier, which is the most likely to outlive a restart of the host.
func (c *Cache) historyDir() *dir { return c.dirs[c.past.dirs-1] }

// writeHistory stores the history if d is its directory, as far as there is room. It is overwritten in place: any part is of use.
func (c *Cache) writeHistory(d *dir) error {
	h := &c.past
	h.mu.Lock()
	buckets := len(h.mu.buckets)
	h.mu.Unlock()
	if d != c.historyDir() || buckets == 0 {
		return nil
	}
	file, err := c.open(d.historyPath(), os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	defer file.Close()
	w := &frameWriter{file: file, entries: appendEntry(headerEntry(d.storeID, ""), entryHistory, h.now(), uint64(buckets))}
	for i := range buckets {
		if w.entries = h.appendBucket(w.entries, i); len(w.entries) < frameSize && i < buckets-1 {
			continue
		}
		if !d.chargeState(&h.charged, (w.size+frameHead+int64(len(w.entries)))/pageSize*pageSize+pageSize, false) {
			break
		}
		w.flush(1)
	}
	return w.err
}

// appendBucket appends an entry, unless the bucket is empty.
func (h *history) appendBucket(b []byte, i int) []byte {
	h.mu.Lock()
	defer h.mu.Unlock()
	numbers := append(make([]uint64, 0, 9), uint64(i))
	for _, g := range h.mu.buckets[i] {
		if g != 0 {
			numbers = append(numbers, uint64(g))
		}
	}
	if len(numbers) == 1 {
		return b
	}
	return appendEntry(b, entryGhosts, numbers...)
}

// loadHistory reads back as much of the history as is intact, and removes what an earlier arrangement of directories has left.
func (c *Cache) loadHistory(d *dir) {
	if d != c.historyDir() || d.adaptive == nil {
		_ = os.Remove(d.historyPath())
		return
	}
	file, err := c.open(d.historyPath(), os.O_RDONLY)
	if err != nil {
		return
	}
	defer file.Close()
	h := &c.past
	d.chargeState(&h.charged, treeBytes(d.historyPath()), true)
	readEntries(file, headerEntry(d.storeID, ""), func(kind byte, n *entryNumbers, _ int64) {
		switch {
		case kind == entryHistory && bits.OnesCount64(n[1]) == 1 && n[1] <= uint64(d.memory)*uint64(h.dirs)/64:
			h.clock.Store(n[0])
			h.mu.buckets = make([][8]ghost, n[1])
		case kind == entryGhosts && n[0] < uint64(len(h.mu.buckets)):
			for i := range 8 {
				h.mu.buckets[n[0]][i] = ghost(n[1+i])
			}
		}
	})
}

package blockcache

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
	"unsafe"
)

// Nobody checks what the kernel reads from a shared file, and nobody reads a kept file until it is needed. So the scrubber reads
// all that is cached, slowly and past the page cache, and compares it with the checksums. It changes no block's rank.

// scrubLeast is what one read counts for at least: it bounds the seeks for small files.
const scrubLeast = 4 * ChunkSize

// scrub is the scrubber's goroutine. A pass begins each interval, or when the one before has ended.
func (c *Cache) scrub(ctx context.Context, rate int64, interval time.Duration) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for received(ctx, tick.C) {
		c.scrubAll(func(bytes int64) bool {
			return received(ctx, time.After(time.Duration(max(bytes, scrubLeast))*time.Second/time.Duration(rate)))
		})
	}
}

// received waits for the channel, and reports false if ctx ended first.
func received[T any](ctx context.Context, until <-chan T) bool {
	select {
	case <-ctx.Done():
		return false
	case <-until:
		return true
	}
}

// scrubAll is one pass. It calls pace after each read, and ends when that is false.
func (c *Cache) scrubAll(pace func(bytes int64) bool) {
	buf := alignedBuffer(maxSpan * ChunkSize)
	for _, b := range c.scrubOrder() {
		e := b.entry
		c.readDeferred(b)
		for _, k := range c.blocksOf(e) {
			for chunk, end := e.info.blockChunks(k.Index); chunk < end; {
				next, bytes := c.scrubFrom(e, chunk, end, buf)
				if bytes > 0 && !pace(b.dir.scrubCost(bytes)) {
					return
				}
				chunk = next
			}
		}
	}
	for _, d := range c.dirs {
		if !c.scrubPack(d, pace) {
			return
		}
	}
	c.counts.scrubPasses.Add(1)
}

// scrubCost is what a read of the scrubber counts for. It yields to the readers of a hard disk.
func (d *dir) scrubCost(bytes int64) int64 {
	const yield = 8
	if d.wasRead.Swap(false) && d.seeks.Slow() {
		return yield * max(bytes, scrubLeast)
	}
	return bytes
}

// scrubOrder lists the files that are not packed, those first that are shared or kept. The rest go by folder, whose files the file
// system keeps together.
func (c *Cache) scrubOrder() (order []*body) {
	folders := map[string][]*body{}
	for _, e := range c.entries() {
		switch b := e.body(); {
		case b == nil || b.packed != nil:
		case b.shared.Load() || b.kept.Load():
			order = append(order, b)
		default:
			folder := filepath.Join(b.dir.path, shard(e.info.ID))
			folders[folder] = append(folders[folder], b)
		}
	}
	for _, folder := range slices.Sorted(maps.Keys(folders)) {
		slices.SortFunc(folders[folder], func(a, b *body) int { return cmp.Compare(a.entry.info.ID, b.entry.info.ID) })
		order = append(order, folders[folder]...)
	}
	return order
}

// alignedBuffer begins at the start of a page, as O_DIRECT needs it.
func alignedBuffer(n int) []byte {
	buf := make([]byte, n+pageSize)
	skip := -uintptr(unsafe.Pointer(&buf[0])) % pageSize
	return buf[skip:][:n]
}

// wholePages lengthens a part of such a buffer to the end of its last page.
func wholePages(p []byte) []byte { return p[:(len(p)+pageSize-1)/pageSize*pageSize] }

// scrubFrom checks a run of chunks of a block, which ends before the chunk end. It returns where to go on, and how much it read.
func (c *Cache) scrubFrom(e *entry, chunk, end int64, buf []byte) (next, bytes int64) {
	c.running.RLock()
	defer c.running.RUnlock()
	if c.closed {
		return end, 0
	}
	off := chunk * ChunkSize
	s, ok := e.pin(off, int(min(int64(len(buf)), e.info.Length-off)), nil)
	if !ok {
		return chunk + 1, 0
	}
	defer c.unpin(s.body, s.block)
	if s.body.packed != nil { // it was cached anew
		return end, 0
	}
	bytes = min(int64(len(s.records))*ChunkSize, e.info.Length-off)
	got, err := c.readDisk(s.body, wholePages(buf[:bytes]), off)
	if int64(got) < bytes && !errors.Is(err, syscall.EIO) {
		c.openFailed(s.body, err)
		return end, bytes
	}
	if int64(got) >= bytes {
		s.body.dir.readErrors.Store(0)
	}
	c.counts.scrubbed.Add(min(int64(got), bytes))
	for j, record := range s.records {
		at := chunk + int64(j)
		from := int64(j) * ChunkSize
		part := buf[from : from+e.info.chunkLen(at)]
		if from+int64(len(part)) > int64(got) { // a bad sector somewhere in the run: is it here?
			if got, err := c.readDisk(s.body, wholePages(part), at*ChunkSize); got < len(part) {
				c.unreadable(s, at, record, part, err)
				continue
			}
		}
		if !recordFits(record, part) {
			c.rotten(s, at, record, part)
		}
	}
	return chunk + int64(len(s.records)), bytes
}

// readDisk reads whole pages of a data file past the page cache, where the file system can do so. A short count comes with an error.
func (c *Cache) readDisk(b *body, p []byte, off int64) (int, error) {
	n, err := c.readOpened(b, os.O_RDONLY|syscall.O_DIRECT, p, off)
	if n == 0 && errors.Is(err, syscall.EINVAL) {
		n, err = c.readOpened(b, os.O_RDONLY, p, off)
	}
	return n, err
}

func (c *Cache) readOpened(b *body, flag int, p []byte, off int64) (int, error) {
	b.entry.names.Lock()
	b.entry.mu.Lock()
	gone := b.gone
	b.entry.mu.Unlock()
	if gone { // the name may be another body's
		b.entry.names.Unlock()
		return 0, io.EOF
	}
	f, err := c.open(b.dataPath(), flag)
	b.entry.names.Unlock()
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return f.ReadAt(p, off)
}

// unreadable handles a chunk that the disk does not give. Many in a row say that the disk has failed, not the chunks.
func (c *Cache) unreadable(s span, chunk int64, record uint64, buf []byte, err error) {
	switch d := s.body.dir; {
	case !errors.Is(err, syscall.EIO):
		c.openFailed(s.body, err)
	case s.body.noteBadSector(chunk, err):
		c.failDir(d, err)
	default:
		c.rotten(s, chunk, record, buf)
	}
}

// rotten handles a chunk that is wrong on the disk. buf is as long as the chunk. The page cache may still have the right bytes: then
// those of a kept file are written again. Any other chunk is dropped.
func (c *Cache) rotten(s span, chunk int64, record uint64, buf []byte) {
	b, off := s.body, chunk*ChunkSize
	files, err := c.fds.get(b)
	if err != nil {
		c.openFailed(b, err)
		return
	}
	defer c.fds.release(files)
	c.counts.rotten.Add(1)
	kept := b.kept.Load()
	if kept && rewrite(files.data, record, buf, off) {
		c.log.Warn("the scrubber found a damaged chunk, and wrote it again from memory", "path", b.dataPath(), "offset", off)
		return
	}
	c.log.Error("the scrubber found a damaged chunk", "path", b.dataPath(), "offset", off, "persisted", !kept, "open_elsewhere", b.shared.Load())
	c.invalidate(s, chunk, record, files, nil)
}

func rewrite(data diskFile, record uint64, buf []byte, off int64) bool {
	if n, _ := data.ReadAt(buf, off); n < len(buf) || !recordFits(record, buf) {
		return false
	}
	_, err := data.WriteAt(buf, off)
	return err == nil && data.Sync() == nil
}

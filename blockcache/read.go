package blockcache

import (
	"errors"
	"io"
	"os"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/host/pagecache"

	"golang.org/x/sys/unix"
)

// ReadAt fills p with verified bytes from off up to the first chunk that is not
// cached: then n < len(p) and err is ErrMiss. At the file's end err is io.EOF.
// A chunk that turns out damaged is dropped and is a miss. Only p[:n] is
// meaningful afterwards.
func (f *File) ReadAt(p []byte, off int64) (n int, err error) { return f.read(p, off, true) }

// Peek is [File.ReadAt] for bytes that no program reads, such as those of an upload. It does not affect the order of eviction.
func (f *File) Peek(p []byte, off int64) (n int, err error) { return f.read(p, off, false) }

func (f *File) read(p []byte, off int64, forReader bool) (n int, err error) {
	c, info := f.cache, f.entry.info
	switch {
	case f.released.Load():
		return 0, info.failure("read", syscall.EBADF)
	case off < 0:
		return 0, info.failure("read", syscall.EINVAL)
	case off >= info.Length:
		return 0, io.EOF
	}
	c.running.RLock()
	defer c.running.RUnlock()
	want := p[:min(int64(len(p)), info.Length-off)]
	for n < len(want) {
		m, ok := c.readSpan(f.entry, want[n:], off+int64(n), forReader)
		n += m
		if !ok {
			c.counts.misses.Add(1)
			c.counts.bytesRead.Add(int64(n))
			return n, ErrMiss
		}
	}
	c.counts.hits.Add(1)
	c.counts.bytesRead.Add(int64(n))
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// span is a run of present chunks of one block, which is pinned.
type span struct {
	body    *body
	block   *block
	first   int64
	records []uint64
	trusted bool // all of them are
}

// readSpan reads the start of p: the rest of one chunk, or a run of whole ones.
// ok is false if the byte after those n is not to be had. forReader is false if the cache reads for itself, which ranks nothing.
func (c *Cache) readSpan(e *entry, p []byte, off int64, forReader bool) (n int, ok bool) {
	work := c.takeScratch()
	defer c.scratch.Put(work)
	if c.closed {
		return 0, false
	}
	s, ok := e.pin(off, len(p), work.records[:0])
	if !ok {
		return 0, false
	}
	defer c.table.unpin(s.body, s.block)
	if forReader {
		s.body.dir.read(s.block, c.touches.Add(1), off, min(int64(len(p)), (s.first+int64(len(s.records)))*ChunkSize-off))
	}
	files, err := c.fds.get(s.body)
	if err != nil {
		c.table.openFailed(s.body, err)
		return 0, e.hasOther(s.body) // it has moved out of the spool since it was pinned
	}
	defer c.fds.release(files)

	within := off - s.first*ChunkSize
	length := min(int64(len(s.records))*ChunkSize, e.info.Length-s.first*ChunkSize)
	direct := within == 0 && length <= int64(len(p))
	buf := work.chunk[:min(length, ChunkSize)]
	if direct {
		buf = p[:length]
	}
	good, ok := c.readVerified(s, files, buf)
	s.trust(good)
	if direct || good == 0 {
		return good, ok
	}
	return copy(p, buf[within:]), true
}

// hasOther says whether another body has taken the place of b.
func (e *entry) hasOther(b *body) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.mu.body != nil && e.mu.body != b
}

// pin finds the present chunks from off on that a read of n bytes can take in
// one step: one chunk of which it wants a part, or a run that it wants whole.
func (e *entry) pin(off int64, n int, records []uint64) (span, bool) {
	first := off / ChunkSize
	most := int64(1)
	if off%ChunkSize == 0 {
		_, end := e.info.blockChunks(e.info.blockOf(first))
		most = min(int64(n)/ChunkSize, maxSpan, end-first)
		if first+most == e.info.chunks()-1 && int64(n) == e.info.Length-off && most < maxSpan && first+most < end {
			most++ // the file's last chunk is short
		}
		most = max(most, 1)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	b := e.mu.body
	if b == nil || b.bypassed() {
		return span{}, false
	}
	trusted := true
	for chunk := first; chunk < first+most; chunk++ {
		record := b.slotLocked(chunk)
		if !isRecord(record) {
			break
		}
		records = append(records, record)
		trusted = trusted && b.trustsLocked(chunk)
	}
	if len(records) == 0 {
		return span{}, false
	}
	return span{b, b.pinLocked(e.info.blockOf(first)), first, records, trusted}, true
}

// readVerified reads the span's chunks into buf and returns how many bytes at
// its start are right. The first damaged chunk is invalidated.
func (c *Cache) readVerified(s span, files *pair, buf []byte) (good int, ok bool) {
	if s.body.packed != nil {
		return c.readPacked(s, buf)
	}
	d := s.body.dir
	d.seeks.Before(files.data, s.body.entry.info.ID, s.first*ChunkSize)
	d.queue.bytes.Add(int64(len(buf)))
	began, weight := time.Now(), d.queue.weight(len(buf))
	got, err := s.block.readData(files.data, buf, s.first*ChunkSize)
	d.queue.bytes.Add(-int64(len(buf)))
	d.seeks.Took(weight, time.Since(began))
	if errors.Is(err, syscall.EIO) {
		got = c.salvage(s, buf, got)
	}
	switch {
	case got == len(buf):
		if d.readErrors.Load() != 0 {
			d.readErrors.Store(0)
		}
	case err == io.EOF: // others cut it off; put back in place, what lies between would be zeros to those who hold it
		c.table.openFailed(s.body, err)
		return 0, false
	case errors.Is(err, syscall.EIO):
		if s.body.noteBadSector(s.first+int64(got/ChunkSize), err) {
			c.table.failDir(d, err)
		}
	case judge(err) == faultDevice:
		c.table.failDir(d, err)
	case judge(err) == faultCaller:
		buf = buf[:got/ChunkSize*ChunkSize] // nothing is known of the rest
	}
	for j, record := range s.records {
		start := j * ChunkSize
		if start >= len(buf) {
			return start, false
		}
		end := min(start+ChunkSize, len(buf))
		if end > got {
			c.table.invalidate(s, s.first+int64(j), record, files, nil)
			return start, false
		}
		if !recordFits(record, buf[start:end]) {
			c.table.invalidate(s, s.first+int64(j), record, files, buf[start:end])
			return start, false
		}
	}
	return len(buf), true
}

// invalidate drops a damaged chunk of a pinned block. Its space stays allocated: the reader is about to fetch and put it again. A sealed
// file is dropped whole. An unreadable chunk of a kept file stays in the index: it may be the only copy, and is tried again after a restart.
//
// Several readers may find the same damage, and a repaired chunk has the same record. So a caller that passes a buffer of the chunk's length
// has it read again first. The chunk goes straight from present to writable: a repair that found it in between would not be stored.
func (ft *fileTable) invalidate(s span, chunk int64, record uint64, files *pair, again []byte) {
	b, e := s.body, s.body.entry
	if b.seal != 0 {
		ft.openFailed(b, errDamaged)
		return
	}
	e.names.Lock()
	e.mu.Lock()
	damaged := !b.gone && b.slotLocked(chunk) == record
	e.mu.Unlock()
	if damaged && again != nil {
		n, _ := files.data.ReadAt(again, chunk*ChunkSize)
		damaged = n < len(again) || !recordFits(record, again)
	}
	if !damaged {
		e.names.Unlock()
		return
	}
	ft.log.Warn("damaged chunk in a cached file, dropped", "path", b.dataPath(), "offset", chunk*ChunkSize)
	var err error
	if !b.kept.Load() || !b.badSector.Load() {
		_, err = files.index.WriteAt(encodeSlots([]uint64{absent}), slotOffset(chunk))
	}
	e.mu.Lock()
	if b.slotLocked(chunk) == record {
		b.setSlotLocked(chunk, invalid)
		s.block.bytes -= e.info.chunkLen(chunk)
	}
	e.mu.Unlock()
	e.names.Unlock()
	b.noteChanged()
	ft.counts.damaged.Add(1)
	ft.changes.note(blockKey{e.info.ID, s.block.index})
	if judge(err) == faultDevice {
		ft.failDir(b.dir, err)
	}
}

func (c *Cache) takeScratch() *scratch {
	if s, ok := c.scratch.Get().(*scratch); ok {
		return s
	}
	return new(scratch)
}

// Missing lists the absent ranges within [off, off+n), in order, apart, widened
// to chunks and clipped to the file's length. What another call is putting just
// now is absent.
func (f *File) Missing(off, n int64) []Range {
	info := f.entry.info
	if off < 0 || n <= 0 || off >= info.Length {
		return nil
	}
	first := off / ChunkSize
	end := (off + min(n, info.Length-off) + ChunkSize - 1) / ChunkSize
	var ranges []Range
	add := func(chunk, n int64) {
		length := min(n*ChunkSize, info.Length-chunk*ChunkSize)
		if last := len(ranges) - 1; last >= 0 && ranges[last].Off+ranges[last].Len == chunk*ChunkSize {
			ranges[last].Len += length
			return
		}
		ranges = append(ranges, Range{chunk * ChunkSize, length})
	}
	f.entry.mu.Lock()
	defer f.entry.mu.Unlock()
	b := f.entry.mu.body
	if b == nil || b.bypassed() {
		add(first, end-first)
		return ranges
	}
	for chunk := first; chunk < end; {
		p, s := slotOf(chunk)
		if b.pages.Get(p) == nil { // a page of nothing, in one step
			k := min(end-chunk, pageSlots-s)
			add(chunk, k)
			chunk += k
			continue
		}
		if !isRecord(b.slotLocked(chunk)) {
			add(chunk, 1)
		}
		chunk++
	}
	return ranges
}

// Checksums returns the stored CRC-32C of each chunk that has bytes of a range, or nil unless all of them are cached.
func (f *File) Checksums(off, n int64) (sums []uint32) {
	e := f.entry
	e.mu.Lock()
	defer e.mu.Unlock()
	for b, chunk := e.mu.body, off/ChunkSize; chunk*ChunkSize < off+n; chunk++ {
		if b == nil || b.bypassed() || chunk >= e.info.chunks() || !isRecord(b.slotLocked(chunk)) {
			return nil
		}
		sums = append(sums, uint32(b.slotLocked(chunk)))
	}
	return sums
}

// Resident is [File.ReadAt] for sendfile. It returns a descriptor that has whole chunks from off on, at most n bytes, and the stored
// CRC-32C of each; nil unless the page cache holds them. Nothing keeps them from eviction or damage, so whoever gets the bytes must
// check them. The caller closes the descriptor.
func (f *File) Resident(off, n int64) (file *os.File, sums []uint32) {
	c := f.cache
	c.running.RLock()
	defer c.running.RUnlock()
	if n = min(n, f.entry.info.Length-off); c.closed || f.released.Load() || off < 0 || off%ChunkSize != 0 || n < uncachedRead {
		return nil, nil
	}
	s, ok := f.entry.pin(off, int(n-n%ChunkSize), nil)
	if !ok {
		return nil, nil
	}
	defer c.table.unpin(s.body, s.block)
	if s.body.packed != nil || !s.trusted {
		return nil, nil
	}
	files, err := c.fds.get(s.body)
	if err != nil {
		return nil, nil // ReadAt handles it
	}
	defer c.fds.release(files)
	n = int64(len(s.records)) * ChunkSize
	s.body.dir.seeks.Before(files.data, f.entry.info.ID, off)
	data, plain := files.data.(osFile)
	if !plain || !pagecache.Holds(data.File, off, int(n)) {
		return nil, nil
	}
	fd, err := unix.FcntlInt(data.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, nil
	}
	for _, record := range s.records {
		sums = append(sums, uint32(record))
	}
	s.body.dir.read(s.block, c.touches.Add(1), off, n)
	c.counts.hits.Add(1)
	c.counts.bytesRead.Add(n)
	return os.NewFile(uintptr(fd), data.Name()), sums
}

// awaited is a range that the reader of a handle is going to read.
type awaited struct {
	by *File
	Range
}

// Await says that a reader is going to read a range, however slowly. Until the next call or the release of the handle, its blocks
// are evicted only for a write that finds no other room.
func (f *File) Await(off, n int64) {
	e := f.entry
	e.mu.Lock()
	defer e.mu.Unlock()
	var all []awaited
	if old := e.awaited.Load(); old != nil {
		all = slices.DeleteFunc(slices.Clone(*old), func(a awaited) bool { return a.by == f })
	}
	if n > 0 {
		all = append(all, awaited{f, Range{off, n}})
	}
	if len(all) == 0 {
		e.awaited.Store(nil)
	} else {
		e.awaited.Store(&all)
	}
}

// isAwaited reports whether a reader waits for bytes of the block.
func (k *block) isAwaited() bool {
	e := k.body.entry
	all, start := e.awaited.Load(), k.index*e.info.BlockSize
	return all != nil && slices.ContainsFunc(*all, func(a awaited) bool { return a.Off < start+k.length() && start < a.Off+a.Len })
}

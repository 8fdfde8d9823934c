package blockcache

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"goosefs/blockcache/pack"
	"goosefs/internal/retry"
)

// scrubber reads all that is cached, slowly and past the page cache, and compares it with the checksums: nobody checks what the
// kernel reads from a shared file, and nobody reads a kept file until it is needed. It changes no block's rank.
type scrubber struct {
	*resources
	table *fileTable

	bytes, passes, damaged atomic.Int64 // see [Stats]
}

// scrubLeast is what one read counts for at least: it bounds the seeks for small files.
const scrubLeast = 4 * ChunkSize

// scrub is the scrubber's goroutine. A pass begins each interval, or when the one before has ended.
func (sc *scrubber) scrub(ctx context.Context, rate int64, interval time.Duration) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for received(ctx, tick.C) {
		sc.scrubAll(func(bytes int64) bool {
			return retry.Sleep(ctx, time.Duration(max(bytes, scrubLeast))*time.Second/time.Duration(rate))
		})
	}
}

// scrubAll is one pass. It calls pace after each read, and ends when that is false.
func (sc *scrubber) scrubAll(pace func(bytes int64) bool) {
	buf := alignedBuffer(maxSpan * ChunkSize)
	for _, b := range sc.scrubOrder() {
		e := b.entry
		sc.table.readDeferred(b)
		for _, k := range sc.table.blocksOf(e) {
			for chunk, end := e.info.blockChunks(k.Index); chunk < end; {
				next, bytes := sc.scrubFrom(e, chunk, end, buf)
				if bytes > 0 && !pace(b.dir.scrubCost(bytes)) {
					return
				}
				chunk = next
			}
		}
	}
	for _, d := range sc.dirs {
		if !sc.scrubPack(d, pace) {
			return
		}
	}
	sc.passes.Add(1)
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
func (sc *scrubber) scrubOrder() (order []*body) {
	folders := map[string][]*body{}
	for _, e := range sc.table.entries() {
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
func (sc *scrubber) scrubFrom(e *entry, chunk, end int64, buf []byte) (next, bytes int64) {
	sc.running.RLock()
	defer sc.running.RUnlock()
	if sc.closed {
		return end, 0
	}
	off := chunk * ChunkSize
	s, ok := e.pin(off, int(min(int64(len(buf)), e.info.Length-off)), nil)
	if !ok {
		return chunk + 1, 0
	}
	defer sc.table.unpin(s.body, s.block)
	if s.body.packed != nil { // it was cached anew
		return end, 0
	}
	bytes = min(int64(len(s.records))*ChunkSize, e.info.Length-off)
	got, err := sc.open.readDisk(s.body, wholePages(buf[:bytes]), off)
	if int64(got) < bytes && !errors.Is(err, syscall.EIO) {
		sc.table.openFailed(s.body, err)
		return end, bytes
	}
	if int64(got) >= bytes {
		s.body.dir.readErrors.Store(0)
	}
	sc.bytes.Add(min(int64(got), bytes))
	for j, record := range s.records {
		at := chunk + int64(j)
		from := int64(j) * ChunkSize
		part := buf[from : from+e.info.chunkLen(at)]
		if from+int64(len(part)) > int64(got) { // a bad sector somewhere in the run: is it here?
			if got, err := sc.open.readDisk(s.body, wholePages(part), at*ChunkSize); got < len(part) {
				sc.unreadable(s, at, record, part, err)
				continue
			}
		}
		if !recordFits(record, part) {
			sc.rotten(s, at, record, part)
		}
	}
	return chunk + int64(len(s.records)), bytes
}

// readDisk reads whole pages of a data file past the page cache, where the file system can do so. A short count comes with an error.
func (open opener) readDisk(b *body, p []byte, off int64) (int, error) {
	n, err := open.readOpened(b, os.O_RDONLY|syscall.O_DIRECT, p, off)
	if n == 0 && errors.Is(err, syscall.EINVAL) {
		n, err = open.readOpened(b, os.O_RDONLY, p, off)
	}
	return n, err
}

func (open opener) readOpened(b *body, flag int, p []byte, off int64) (int, error) {
	b.entry.names.Lock()
	b.entry.mu.Lock()
	gone := b.gone
	b.entry.mu.Unlock()
	if gone { // the name may be another body's
		b.entry.names.Unlock()
		return 0, io.EOF
	}
	f, err := open(b.dataPath(), flag)
	b.entry.names.Unlock()
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return f.ReadAt(p, off)
}

// unreadable handles a chunk that the disk does not give. Many in a row say that the disk has failed, not the chunks.
func (sc *scrubber) unreadable(s span, chunk int64, record uint64, buf []byte, err error) {
	switch d := s.body.dir; {
	case !errors.Is(err, syscall.EIO):
		sc.table.openFailed(s.body, err)
	case s.body.noteBadSector(chunk, err):
		sc.table.failDir(d, err)
	default:
		sc.rotten(s, chunk, record, buf)
	}
}

// rotten handles a chunk that is wrong on the disk. buf is as long as the chunk. The page cache may still have the right bytes: then
// those of a kept file are written again. Any other chunk is dropped.
func (sc *scrubber) rotten(s span, chunk int64, record uint64, buf []byte) {
	b, off := s.body, chunk*ChunkSize
	files, err := sc.fds.get(b)
	if err != nil {
		sc.table.openFailed(b, err)
		return
	}
	defer sc.fds.release(files)
	sc.damaged.Add(1)
	kept := b.kept.Load()
	if kept && rewrite(files.data, record, buf, off) {
		sc.log.Warn("the scrubber found a damaged chunk, and wrote it again from memory", "path", b.dataPath(), "offset", off)
		return
	}
	sc.log.Error("the scrubber found a damaged chunk", "path", b.dataPath(), "offset", off, "persisted", !kept, "open_elsewhere", b.shared.Load())
	sc.table.invalidate(s, chunk, record, files, nil)
}

func rewrite(data diskFile, record uint64, buf []byte, off int64) bool {
	if n, _ := data.ReadAt(buf, off); n < len(buf) || !recordFits(record, buf) {
		return false
	}
	_, err := data.WriteAt(buf, off)
	return err == nil && data.Sync() == nil
}

const (
	scrubRun   = 2 << 20 // bytes of a pack that are read at once; any record fits
	scrubFiles = 1 << 20 // that are put in order at once, about
)

// packedFile is a file that was in a pack a moment ago.
type packedFile struct {
	id, length int64
	at         pack.Extent
}

// packedFiles yields the files that begin in a part of the pack, in any order.
func (d *dir) packedFiles(from, to int64) iter.Seq[packedFile] {
	return selectRows(d, func(r *row) (packedFile, bool) {
		at := r.extent()
		return packedFile{r.file, r.length(), at}, from <= at.At && at.At < to && d.mu.rows.inPack(r)
	})
}

// scrubPack checks a pack from its start to its end, many neighbors with one read. It is false if pace was.
func (sc *scrubber) scrubPack(d *dir, pace func(bytes int64) bool) bool {
	if d.avoided() {
		return true
	}
	var size, step int64
	d.packer.mu.Lock()
	p := d.packer.mu.current
	if p != nil {
		size, step = p.size, p.size/int64(1+p.records/scrubFiles)
	}
	d.packer.mu.Unlock()
	buf := alignedBuffer(scrubRun)
	for from := int64(0); from < size; from += step {
		files := slices.SortedFunc(d.packedFiles(from, from+step), func(a, b packedFile) int { return cmp.Compare(a.at.At, b.at.At) })
		for len(files) > 0 && !d.avoided() && !d.isFailed() {
			start, n := files[0].at.At, 1
			for n < len(files) && files[n].at.End()-start <= scrubRun {
				n++
			}
			run := buf[:files[n-1].at.End()-start]
			got, _ := sc.open.readPack(d, run, start) // what is missing is read again by itself
			for _, f := range files[:n] {
				sc.bytes.Add(f.length)
				if !p.header.Intact(run[min(f.at.At-start, int64(got)):got], f.at.At, f.id, f.length) {
					sc.scrubSuspect(f.id)
				}
			}
			if files = files[n:]; !pace(d.scrubCost(int64(len(run)))) {
				return false
			}
		}
	}
	return true
}

// scrubSuspect checks a packed file while it is pinned: it may just have been evicted or moved.
func (sc *scrubber) scrubSuspect(id int64) {
	e := sc.table.hold(id)
	if e == nil {
		return
	}
	defer sc.table.release(e)
	s, ok := e.pin(0, 1, nil)
	if !ok {
		return
	}
	defer sc.table.unpin(s.body, s.block)
	p := s.body.packed
	if p == nil {
		return
	}
	buf := alignedBuffer(int(p.at.Size))
	got, err := sc.open.readPack(s.body.dir, buf, p.at.At)
	if p.pack.header.Intact(buf[:got], p.at.At, id, e.info.Length) {
		s.body.dir.readErrors.Store(0)
		return
	}
	if err == nil || errors.Is(err, syscall.EIO) {
		sc.damaged.Add(1)
		sc.log.Error("the scrubber found a damaged chunk", "path", s.body.dataPath(), "offset", p.at.At, "persisted", true)
	}
	sc.table.packedFailed(s.body, cmp.Or(err, errDamaged))
}

// readPack reads whole pages of a pack past the page cache, where the file system can do so.
func (open opener) readPack(d *dir, p []byte, off int64) (n int, err error) {
	for _, flag := range []int{os.O_RDONLY | syscall.O_DIRECT, os.O_RDONLY} {
		var f diskFile
		if f, err = open(d.packPath(), flag); err == nil {
			n, err = f.ReadAt(p, off)
			_ = f.Close()
		}
		if n > 0 || !errors.Is(err, syscall.EINVAL) {
			break
		}
	}
	return n, err
}

const (
	// maxReadErrors is how many different chunks in a row may be unreadable before the directory counts as failed.
	maxReadErrors = 8
	// badSectorsFor is how long after the last one a directory is reported.
	badSectorsFor = 24 * time.Hour
)

// errBadSector is why a file is not shared whole, even after its repair: the sector may fail again, and the kernel has no other way to read.
var errBadSector = errors.New("the worker's disk could not read a part of the file")

// badSectors records the chunks that a disk could not read.
//
// One sector fails a whole folio of the page cache, which can span many chunks or packed files. So after EIO each is read again past the page
// cache, and only one that fails then is dropped and recorded. mu is a leaf.
type badSectors struct {
	mu          sync.Mutex
	count       int
	file, chunk int64 // the last one
	at          time.Time
	err         error
}

// noteBadSector records an unreadable chunk, and reports whether the whole directory has failed.
func (b *body) noteBadSector(chunk int64, err error) (dirFailed bool) {
	b.badSector.Store(true)
	s, file := &b.dir.badSectors, b.entry.info.ID
	s.mu.Lock()
	defer s.mu.Unlock()
	repeated := b.dir.readErrors.Load() > 0 && s.file == file && s.chunk == chunk
	s.count, s.file, s.chunk, s.at, s.err = s.count+1, file, chunk, time.Now(), err
	return !repeated && b.dir.readErrors.Add(1) >= maxReadErrors
}

// DamagedDisks lists the directories that are in service, and have had read errors within a day.
func (c *Cache) DamagedDisks() (faults []DiskFault) {
	for _, d := range c.dirs {
		s, failed := &d.badSectors, d.isFailed()
		s.mu.Lock()
		if !failed && time.Since(s.at) < badSectorsFor {
			detail := fmt.Sprintf("%d read error(s), the last at %s: %v", s.count, s.at.UTC().Format(time.RFC3339), s.err)
			faults = append(faults, DiskFault{Path: d.path, Spool: d == c.spool, Detail: detail})
		}
		s.mu.Unlock()
	}
	return faults
}

// salvage continues a read of a span that failed after got bytes. It returns how many there are before the first unreadable chunk.
func (c *Cache) salvage(s span, buf []byte, got int) int {
	disk := directReader(func(p []byte, off int64) (int, error) { return c.open.readDisk(s.body, p, off) })
	for got -= got % ChunkSize; got < len(buf); got += ChunkSize {
		if _, err := disk.ReadAt(buf[got:min(got+ChunkSize, len(buf))], s.first*ChunkSize+int64(got)); err != nil {
			return got
		}
	}
	return len(buf)
}

// directReader reads any range by a function that needs aligned, whole pages.
type directReader func(p []byte, off int64) (int, error)

// ReadAt implements [io.ReaderAt].
func (read directReader) ReadAt(p []byte, off int64) (int, error) {
	before := int(off % pageSize)
	buf := alignedBuffer((before + len(p) + pageSize - 1) / pageSize * pageSize)
	n, err := read(buf, off-int64(before))
	if n = copy(p, buf[min(before, n):n]); n == len(p) {
		err = nil
	}
	return n, err
}

package blockcache

import (
	"errors"
	"fmt"
	"sync"
	"time"
)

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
	disk := directReader(func(p []byte, off int64) (int, error) { return c.readDisk(s.body, p, off) })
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

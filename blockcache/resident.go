package blockcache

import (
	"os"

	"goosefs/internal/host/pagecache"

	"golang.org/x/sys/unix"
)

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
	defer c.unpin(s.body, s.block)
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

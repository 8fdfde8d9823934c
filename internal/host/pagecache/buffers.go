package pagecache

import (
	"runtime"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

const minBuffer, maxBuffer = 128 << 10, 1 << 20

// Buffers lends memory for direct reads, in huge pages where the kernel has them. A disk then gets one segment instead of one for each
// page, which makes a virtual disk several times as fast. It is safe for concurrent use.
type Buffers struct {
	Bytes int64 // of all buffers; constant after the first Get

	mu   sync.Mutex
	free [][]byte // a stack, so that only as many are touched as are used at once
}

// Get returns n bytes that are valid until release. It returns nil if all are in use, or n is too small to gain or too large.
func (b *Buffers) Get(n int) (p []byte, release func()) {
	if n < minBuffer || n > maxBuffer || b.Bytes < maxBuffer {
		return nil, nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.free == nil {
		if all, err := unix.Mmap(-1, 0, int(b.Bytes/maxBuffer*maxBuffer), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS); err == nil {
			_ = unix.Madvise(all, unix.MADV_HUGEPAGE) // small pages work, too
			runtime.AddCleanup(b, func(all []byte) { _ = unix.Munmap(all) }, all)
			b.free = slices.Collect(slices.Chunk(all, maxBuffer))
		}
	}
	if len(b.free) == 0 {
		return nil, nil
	}
	p, b.free = b.free[len(b.free)-1], b.free[:len(b.free)-1]
	return p[:n], func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.free = append(b.free, p)
	}
}

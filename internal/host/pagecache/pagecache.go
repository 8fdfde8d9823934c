// Package pagecache reads the files of a cache so that the kernel's page cache holds their bytes once.
//
// A mount hands each byte to the kernel, which usually keeps it. A second copy, that of the worker's file, would halve the memory for warm data,
// and allocating it is a large part of the cost of a cold read. Where the kernel or the file system lacks the means, all is buffered as usual.
package pagecache

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"unsafe"

	"goosefs/internal/crc"

	"golang.org/x/sys/unix"
)

// Page is the unit of direct reads.
const Page = 4096

// Mode says what becomes of bytes that the page cache lacks.
type Mode bool

// The modes.
const (
	Bypass Mode = false // they come straight from the disk, because the caller keeps them
	Fill   Mode = true  // they come through the page cache, with the kernel's readahead
)

// Reader reads a file from the page cache if that has the bytes, and else as its mode says. It is safe for concurrent use.
type Reader struct {
	file   *os.File
	mode   Mode
	unable atomic.Bool

	open   sync.Once
	direct *os.File // the same file with O_DIRECT; nil: it cannot be opened so
}

// NewReader returns a reader of a file, which stays the caller's.
func NewReader(file *os.File, mode Mode) *Reader { return &Reader{file: file, mode: mode} }

// ReadAt implements [io.ReaderAt]. Only whole pages, read into aligned memory, bypass the page cache.
func (r *Reader) ReadAt(p []byte, off int64) (int, error) {
	return r.readParts([][]byte{p}, off, r.mode)
}

// readParts fills the parts with the bytes from off on. It returns fewer only with an error.
func (r *Reader) readParts(parts [][]byte, off int64, mode Mode) (n int, err error) {
	if aligned, size := alignedPrefix(parts); mode == Bypass && size > 0 && off%Page == 0 && r.Lacks(off, size) {
		n = r.readDirect(aligned, off)
	}
	for rest := skip(parts, n); len(rest) > 0; {
		got := 0
		err := control(r.file, func(fd int) (err error) {
			got, err = unix.Preadv(fd, rest, off+int64(n))
			return err
		})
		switch {
		case err == unix.EINTR:
		case err != nil:
			return n, &fs.PathError{Op: "read", Path: r.file.Name(), Err: err}
		case got == 0:
			return n, io.EOF
		default:
			n, rest = n+got, skip(rest, got)
		}
	}
	return n, nil
}

// alignedPrefix returns the beginning of the parts that consists of whole pages of memory.
func alignedPrefix(parts [][]byte) (aligned [][]byte, size int) {
	for _, p := range parts {
		whole := len(p) / Page * Page
		if uintptr(unsafe.Pointer(unsafe.SliceData(p)))%Page != 0 {
			whole = 0
		}
		if whole > 0 {
			aligned, size = append(aligned, p[:whole]), size+whole
		}
		if whole < len(p) {
			break
		}
	}
	return aligned, size
}

// skip returns the parts without their first n bytes.
func skip(parts [][]byte, n int) [][]byte {
	for i, p := range parts {
		if n < len(p) {
			return append([][]byte{p[n:]}, parts[i+1:]...)
		}
		n -= len(p)
	}
	return nil
}

// Lacks reports whether the page cache is known to lack some of a range.
func (r *Reader) Lacks(off int64, n int) bool {
	if r.unable.Load() {
		return false
	}
	cached := 0
	err := control(r.file, func(fd int) (err error) {
		var stat unix.Cachestat_t
		err = unix.Cachestat(uint(fd), &unix.CachestatRange{Off: uint64(off), Len: uint64(n)}, &stat, 0)
		if cached = int(stat.Cache); err != nil {
			cached, err = residentPages(fd, off, n)
		}
		return err
	})
	if err != nil {
		r.unable.Store(true)
	}
	return err == nil && cached*os.Getpagesize() < n
}

// residentPages counts the cached pages of a range where cachestat (Linux 6.5) is missing or filtered.
func residentPages(fd int, off int64, n int) (count int, err error) {
	states, err := pageStates(fd, off, n)
	return countResident(states), err
}

// pageStates returns mincore's byte for each page of a range. The mapping is never touched.
func pageStates(fd int, off int64, n int) ([]byte, error) {
	size := os.Getpagesize()
	before := off % int64(size)
	mapped, err := unix.Mmap(fd, off-before, n+int(before), unix.PROT_NONE, unix.MAP_SHARED)
	if err != nil {
		return nil, err
	}
	defer unix.Munmap(mapped)
	pages := make([]byte, (len(mapped)+size-1)/size)
	if _, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&mapped[0])), uintptr(len(mapped)), uintptr(unsafe.Pointer(&pages[0]))); errno != 0 {
		return nil, errno
	}
	return pages, nil
}

func countResident(states []byte) (count int) {
	for _, state := range states {
		count += int(state & 1)
	}
	return count
}

// readDirect returns how many bytes it has read. After a failure the buffered read finds out what is wrong.
func (r *Reader) readDirect(parts [][]byte, off int64) int {
	r.open.Do(func() { r.direct = reopen(r.file, unix.O_DIRECT) })
	n := 0
	err := control(r.direct, func(fd int) (err error) {
		n, err = unix.Preadv(fd, parts, off)
		return err
	})
	if err != nil && err != unix.EINTR && err != unix.EIO {
		r.unable.Store(true)
	}
	return max(n, 0)
}

// reopen opens a file anew for reading. It returns nil if that fails.
func reopen(file *os.File, flag int) (again *os.File) {
	_ = control(file, func(fd int) error {
		name := "/proc/self/fd/" + strconv.Itoa(fd)
		fd, err := unix.Open(name, unix.O_RDONLY|unix.O_CLOEXEC|flag, 0)
		if err == nil {
			again = os.NewFile(uintptr(fd), name)
		}
		return err
	})
	return again
}

// Close closes what the reader has opened.
func (r *Reader) Close() {
	r.open.Do(func() {})
	r.direct.Close() // nil is fine
}

// control calls do with the descriptor of a file, which is not closed meanwhile.
func control(f *os.File, do func(fd int) error) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	if raw.Control(func(fd uintptr) { err = do(int(fd)) }) != nil {
		return os.ErrClosed
	}
	return err
}

// ErrDamaged says that a chunk does not have its checksum.
var ErrDamaged = errors.New("the bytes on the disk do not have their checksum")

// ReadVerified fills p from off on, in a file of size bytes, and compares each chunk that p touches with its CRC-32C in sums. It verifies
// the memory of p itself, so nothing that happens to the file afterwards changes the result. After an error p holds anything.
//
// The chunks at both ends are completed by the same system call, in memory from scratch, which serves nothing else. A read of less than
// a chunk always fills the page cache: its neighbors would each read the chunk from the disk again.
func (r *Reader) ReadVerified(p []byte, off, size int64, sums []uint32, scratch *sync.Pool) error {
	end, mode := off+int64(len(p)), r.mode
	before, after := off%crc.Chunk, min((end+crc.Chunk-1)/crc.Chunk*crc.Chunk, size)-end
	parts := [][]byte{p}
	if before+after > 0 {
		edges, _ := scratch.Get().(*[2 * crc.Chunk]byte)
		if edges == nil {
			edges = new([2 * crc.Chunk]byte)
		}
		defer scratch.Put(edges)
		parts = [][]byte{edges[:before], p, edges[crc.Chunk:][:after]}
	}
	if len(p) < crc.Chunk {
		mode = Fill
	}
	if _, err := r.readParts(parts, off-before, mode); err != nil {
		return err
	}
	if !haveSums(parts, sums) {
		return ErrDamaged
	}
	return nil
}

// haveSums reports whether the parts, one after the other, are chunks with these checksums. The last chunk may be short.
func haveSums(parts [][]byte, sums []uint32) bool {
	var p []byte
	for _, want := range sums {
		var sum uint32
		for left := crc.Chunk; left > 0 && len(p)+len(parts) > 0; {
			if len(p) == 0 {
				p, parts = parts[0], parts[1:]
			}
			n := min(left, len(p))
			sum, p, left = crc.Update(sum, p[:n]), p[n:], left-n
		}
		if sum != want {
			return false
		}
	}
	return len(p) == 0 && len(skip(parts, 0)) == 0
}

// scanPages is how many pages are compared at once.
const scanPages = 1 << 14

// FindFailed returns the error of a page that somebody has tried to read from the first size bytes of a file, and that the disk still does
// not give. pages is how many cached pages it has examined.
//
// A failed read leaves its pages in the page cache without contents: cachestat counts them, and mincore does not. The same holds while a read
// is under way, so such pages are read to tell. Nothing else is read. It finds nothing before Linux 6.5, or once the pages are evicted.
func FindFailed(file *os.File, size int64) (pages int64, err error) {
	page := int64(os.Getpagesize())
	var empty []int64
	_ = control(file, func(fd int) error { // what cannot be examined counts as readable
		for off := int64(0); off < size; off += scanPages * page {
			n := min(size-off, scanPages*page)
			cached := cachedPages(fd, off, n)
			if pages += int64(cached); cached == 0 {
				continue
			}
			states, err := pageStates(fd, off, int(n))
			if err != nil {
				return err
			}
			empty = appendEmpty(empty, fd, off, states, cached)
		}
		return nil
	})
	for _, off := range empty {
		if _, err := file.ReadAt(make([]byte, 1), off); errors.Is(err, unix.EIO) {
			return pages, err
		}
	}
	return pages, nil
}

// appendEmpty bisects a range for the offsets of the pages that are cached but not resident.
func appendEmpty(empty []int64, fd int, off int64, states []byte, cached int) []int64 {
	if cached <= countResident(states) {
		return empty
	}
	if len(states) == 1 {
		return append(empty, off)
	}
	for _, half := range [][]byte{states[:len(states)/2], states[len(states)/2:]} {
		n := int64(len(half) * os.Getpagesize())
		empty, off = appendEmpty(empty, fd, off, half, cachedPages(fd, off, n)), off+n
	}
	return empty
}

func cachedPages(fd int, off, n int64) int {
	var stat unix.Cachestat_t
	_ = unix.Cachestat(uint(fd), &unix.CachestatRange{Off: uint64(off), Len: uint64(n)}, &stat, 0) // or none
	return int(stat.Cache)
}

// Holds reports whether a range can be read without the disk. Unlike for [Reader.Lacks], a page whose read has failed does not count.
func Holds(file *os.File, off int64, n int) bool {
	var states []byte
	err := control(file, func(fd int) (err error) {
		states, err = pageStates(fd, off, n)
		return err
	})
	return err == nil && countResident(states) == len(states)
}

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

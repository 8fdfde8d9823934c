// Package pagecache reads the files of a cache so that the kernel's page cache holds their bytes once.
//
// A mount hands each byte to the kernel, which usually keeps it. A second copy, that of the worker's file, would halve the memory for warm data,
// and allocating it is a large part of the cost of a cold read. Where the kernel or the file system lacks the means, all is buffered as usual.
package pagecache

import (
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Page is the unit of direct reads.
const Page = 4096

const minMapped = 512 << 10 // fewer bytes are as cheap to copy

// Mode says what becomes of bytes that the page cache lacks.
type Mode bool

// The modes.
const (
	Bypass Mode = false // they come straight from the disk, because the caller keeps them
	Fill   Mode = true  // they come through the page cache, with the kernel's readahead
)

// Reader reads a file from the page cache if that has the bytes, and else as its mode says. It is safe for concurrent use.
type Reader struct {
	file      *os.File
	mode      Mode
	unable    atomic.Bool
	byMincore atomic.Bool // there is no cachestat

	open   sync.Once
	direct *os.File // the same file with O_DIRECT; nil: it cannot be opened so
}

// NewReader returns a reader of a file, which stays the caller's.
func NewReader(file *os.File, mode Mode) *Reader { return &Reader{file: file, mode: mode} }

// ReadAt implements [io.ReaderAt]. Only whole pages, read into aligned memory, bypass the page cache.
func (r *Reader) ReadAt(p []byte, off int64) (n int, err error) {
	whole := len(p) / Page * Page
	if r.mode == Bypass && whole > 0 && off%Page == 0 && uintptr(unsafe.Pointer(&p[0]))%Page == 0 && r.Lacks(off, whole) {
		n = r.readDirect(p[:whole], off)
	}
	if n == len(p) {
		return n, nil
	}
	rest, err := r.file.ReadAt(p[n:], off+int64(n))
	return n + rest, err
}

// Map maps a large range that the page cache holds or, in the mode Fill, can be filled with. Otherwise it returns nil. A truncation would be
// SIGBUS, so only the kernel may touch the bytes.
func (r *Reader) Map(off int64, n int) (data []byte, unmap func()) {
	if n < minMapped {
		return nil, nil
	}
	var mapped []byte
	lacks, before, flags := r.Lacks(off, n), off%int64(os.Getpagesize()), unix.MAP_SHARED
	exact := !lacks && r.byMincore.Load() // cachestat also counts pages whose read has failed
	if exact {
		flags |= unix.MAP_POPULATE
	}
	if lacks && r.mode == Bypass || r.unable.Load() || control(r.file, func(fd int) (err error) {
		mapped, err = unix.Mmap(fd, off-before, int(before)+n, unix.PROT_READ, flags)
		return err
	}) != nil {
		return nil, nil
	}
	unmap = func() { _ = unix.Munmap(mapped) }
	if lacks && unix.Madvise(mapped, unix.MADV_SEQUENTIAL) != nil || !exact && unix.Madvise(mapped, unix.MADV_POPULATE_READ) != nil { // Linux 5.14; it reports a bad sector
		unmap()
		return nil, nil
	}
	return mapped[before:], unmap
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
			r.byMincore.Store(true)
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
func (r *Reader) readDirect(p []byte, off int64) int {
	r.open.Do(func() {
		_ = control(r.file, func(fd int) error { // direct stays nil
			name := "/proc/self/fd/" + strconv.Itoa(fd)
			again, err := unix.Open(name, unix.O_RDONLY|unix.O_DIRECT|unix.O_CLOEXEC, 0)
			if err == nil {
				r.direct = os.NewFile(uintptr(again), name)
			}
			return err
		})
	})
	n := 0
	err := control(r.direct, func(fd int) (err error) {
		n, err = unix.Pread(fd, p, off)
		return err
	})
	if err != nil && err != unix.EINTR && err != unix.EIO {
		r.unable.Store(true)
	}
	return max(n, 0)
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
	if failed := raw.Control(func(fd uintptr) { err = do(int(fd)) }); failed != nil {
		return failed
	}
	return err
}

// Package pagecache reads the files of a cache so that the kernel's page cache holds their bytes once.
//
// A mount hands each byte to the kernel, which usually keeps it. A second copy, that of the worker's file, would halve the memory for warm data,
// and allocating it is a large part of the cost of a cold read. Where the kernel or the file system lacks the means, all is buffered as usual.
package pagecache

import (
	"io"
	"io/fs"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"unsafe"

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
		n, err = unix.Preadv(fd, parts, off)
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
	if raw.Control(func(fd uintptr) { err = do(int(fd)) }) != nil {
		return os.ErrClosed
	}
	return err
}

package blockcache

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/blockcache/pack"
	"goosefs/internal/host/pagecache"

	"golang.org/x/sys/unix"
)

// diskFile is what the cache does to an open file. Errors carry an errno.
type diskFile interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Truncate(size int64) error
	Sync() error
	// NextData is the first offset from off on that is not in a hole, or io.EOF.
	NextData(off int64) (int64, error)
	// writeBack has the disk begin to write a range, and waits for the bytes before it. So Sync has little to wait for, and neither have
	// the disk's other users.
	writeBack(off, n int64) error
	// writeOut hands all bytes to the disk and waits for that. It does not flush the disk's cache.
	writeOut() error
	// dropPages takes the bytes that the disk has out of the page cache.
	dropPages()
	// punch frees the space of a range, which then reads as zeros.
	punch(off, n int64) error
	stat() (diskState, error)
	// lockAlone takes the file's exclusive flock without waiting, and fails if
	// somebody else may hold a descriptor of it. unlock gives it back.
	lockAlone() bool
	unlock()
}

// diskState is what tells a file from another, and from itself when others wrote to it. changed is the time of the last
// change of anything about it (ctime, Unix nanoseconds): unlike the time of modification nobody can set that back, as
// tools do that copy a file with its times.
type diskState struct {
	dev, ino uint64
	size     int64
	changed  int64
	modified int64
	linked   bool // it has several names
}

// opener opens or creates a file; tests put faults here.
type opener func(path string, flag int) (diskFile, error)

// osFile is a diskFile of the operating system.
type osFile struct{ *os.File }

// openOS does without [os.OpenFile], which offers each file to the poller: that takes five more calls, all in vain.
func openOS(path string, flag int) (diskFile, error) {
	for {
		fd, err := unix.Open(path, flag|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600)
		switch err {
		case nil:
			return osFile{os.NewFile(uintptr(fd), path)}, nil
		case unix.EINTR:
		default:
			return nil, &fs.PathError{Op: "open", Path: path, Err: err}
		}
	}
}

func (f osFile) writeBack(off, n int64) error {
	_ = unix.SyncFileRange(int(f.Fd()), off, n, unix.SYNC_FILE_RANGE_WRITE) // the next wait tells of errors
	if off == 0 {
		return nil
	}
	return f.awaitWritten(off)
}

func (f osFile) writeOut() error { return f.awaitWritten(0) }

// awaitWritten hands the first n bytes to the disk and waits for that; all if n is 0.
func (f osFile) awaitWritten(n int64) error {
	switch err := unix.SyncFileRange(int(f.Fd()), 0, n, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT); err {
	case unix.ENOSYS, unix.EOPNOTSUPP, unix.EINVAL, unix.EPERM, unix.EINTR:
		return f.Sync()
	default:
		return os.NewSyscallError("sync_file_range", err) // a later Sync would not report it again
	}
}

func (f osFile) dropPages() { _ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) } // it is only advice

func (f osFile) punch(off, n int64) error {
	for {
		err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, off, n)
		if err != unix.EINTR {
			return err
		}
	}
}

func (f osFile) NextData(off int64) (int64, error) {
	at, err := unix.Seek(int(f.Fd()), off, unix.SEEK_DATA)
	if err == unix.ENXIO {
		err = io.EOF
	}
	return at, err
}

func (f osFile) stat() (diskState, error) {
	var s unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &s); err != nil {
		return diskState{}, err
	}
	return stateOf(&s), nil
}

func stateOf(s *unix.Stat_t) diskState {
	return diskState{s.Dev, s.Ino, s.Size, s.Ctim.Nano(), s.Mtim.Nano(), s.Nlink > 1}
}

func (f osFile) lockAlone() bool {
	return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil
}

func (f osFile) unlock() { _ = unix.Flock(int(f.Fd()), unix.LOCK_UN) }

// fault is what an I/O error means for the cache.
type fault int

const (
	noFault     fault = iota
	faultCaller       // a shortage of our process; the disk and the bytes are well
	faultSpace        // the disk is full
	faultFile         // this file is not what it was
	faultDevice       // the directory is of no use any more
)

// judge sorts an error of the operating system.
func judge(err error) fault {
	var errno syscall.Errno
	switch {
	case err == nil:
		return noFault
	case !errors.As(err, &errno): // an end of file, or a reason of load's
		return faultFile
	}
	switch errno {
	case syscall.ENOSPC, syscall.EDQUOT:
		return faultSpace
	case syscall.ENOENT, syscall.ELOOP, syscall.EISDIR, syscall.ENOTDIR:
		return faultFile
	case syscall.EIO, syscall.EROFS, syscall.ENODEV, syscall.ENXIO, syscall.EUCLEAN,
		syscall.ESTALE, syscall.ENOTCONN, syscall.ESHUTDOWN, syscall.EACCES, syscall.EPERM:
		return faultDevice
	}
	return faultCaller
}

// The page cache is for what is read again and again. Otherwise each epoch over a large dataset would displace all that is hot, and a mount
// on this host would hold each byte twice. So the first two passes over a packed file or a block of a large one bring nothing into it, unless
// the disk is too slow to stand in for memory. Fills do go through it: their readers would otherwise wait for the disk to write the bytes and read them back.
// A mount drops those pages once it has them ([pagecache.Dropper]).

const (
	uncachedFrom = 16 << 20  // bytes of a file
	uncachedRead = 256 << 10 // a shorter read gains from the kernel's read-ahead
	coldPasses   = 2

	leastRate = 100 << 20 // bytes a second, of one read
	slowReads = 8         // in a row
	slowFor   = 10 * time.Minute
)

// readQueue counts the bytes that are being read from a disk. A read waits for the others, so many readers would make any disk seem slow.
type readQueue struct{ bytes atomic.Int64 }

// queueSpeedup is how many times leastRate a disk has to reach with a long queue. No hard disk does.
const queueSpeedup = 3

// weight returns how many bytes the duration of a queued read of n bytes stands for.
func (q *readQueue) weight(n int) int { return max(n, int(q.bytes.Load()/queueSpeedup)) }

// readPace notes whether a disk is slow. The zero value takes it for fast.
type readPace struct {
	slow  atomic.Int32 // reads in a row
	until atomic.Pointer[time.Time]
}

func (p *readPace) fast() bool {
	until := p.until.Load()
	return until == nil || time.Now().After(*until)
}

func (p *readPace) note(bytes int, took time.Duration) {
	switch {
	case took <= time.Duration(bytes)*time.Second/leastRate:
		p.slow.Store(0)
	case p.slow.Add(1) >= slowReads:
		p.until.Store(new(time.Now().Add(slowFor)))
	}
}

// uncached is the ability of a diskFile to leave its bytes out of the page cache.
type uncached interface {
	readUncached(p []byte, off int64) (int, error)
}

func (f osFile) readUncached(p []byte, off int64) (int, error) {
	r := pagecache.NewReader(f.File, pagecache.Bypass)
	defer r.Close()
	return r.ReadAt(p, off)
}

// packReader returns the reader for a pinned block in a pack. Only the adaptive policy counts its passes.
func (k *block) packReader() *pack.Reader {
	d, p := k.body.dir, k.body.packed.pack
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.adaptive == nil || k.standing.earlier > 0 || d.seeks.Slow() {
		return p.reader
	}
	return p.cold
}

// readData reads from the data file of a pinned block.
func (k *block) readData(data diskFile, p []byte, off int64) (int, error) {
	info, pace := k.body.entry.info, &k.body.dir.pace
	file, able := data.(uncached)
	if !able || info.Length < uncachedFrom || len(p) < uncachedRead || !pace.fast() {
		return data.ReadAt(p, off)
	}
	if k.streamed.Add(int64(len(p))) > coldPasses*min(info.BlockSize, info.Length-k.index*info.BlockSize) {
		return data.ReadAt(p, off)
	}
	began, weight := time.Now(), k.body.dir.queue.weight(len(p))
	n, err := file.readUncached(p, off)
	pace.note(weight, time.Since(began))
	return n, err
}

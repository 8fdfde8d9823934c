package draft

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strconv"
	"sync"

	"goosefs/internal/client"
	"goosefs/internal/crc"

	"golang.org/x/sys/unix"
)

// dataFile holds the written bytes of a draft, by their offsets. On disk it is a list of sparse files, its segments. A write that reaches
// the start of a block begins a new segment, unless the previous one has bytes beyond that. So a file that is written in order has one
// segment for each block, and a worker on this host adopts those by hard links instead of copying them.
//
// Invariants:
//
//   - Segments are sorted, and do not overlap. A byte belongs to the last segment that starts at or before it.
//   - A frozen segment's file may be in a worker's cache. It is never written, truncated, punched or reused: a write replaces it by a copy.
//   - A file is offered for adoption once. A second sync would not report the disk error of the first.
//
// Its lock is taken after that of the [File], and before that of the set. Uploads read without the former.
type dataFile struct {
	files     *Files
	number    int64
	blockSize int64 // 0: it is not split

	mu       sync.RWMutex
	segments []*segment
	split    bool  // the names of segments have their offsets, see [dataFile.nameOf]
	synced   bool  // see [dataFile.sync]
	unsynced error // of a sync: what the disk has is not known from then on
	torn     error // a failed write could not be undone, so nothing is read any more
}

type segment struct {
	file       *os.File
	start, end int64 // in the draft; the file may be longer
	frozen     bool
	synced     bool // it has not been written since
}

func (x *Files) newData(number, blockSize int64) *dataFile {
	if blockSize%crc.Chunk != 0 { // workers count the chunks from the start of a lent file
		blockSize = 0
	}
	return &dataFile{files: x, number: number, blockSize: blockSize}
}

// find returns the segment that an offset belongs to, or nil, and the start of the next one.
func (d *dataFile) find(off int64) (s *segment, next int64) {
	i, next := d.after(off), int64(noEnd)
	if i < len(d.segments) {
		next = d.segments[i].start
	}
	if i > 0 {
		s = d.segments[i-1]
	}
	return s, next
}

func (d *dataFile) after(off int64) int {
	return sort.Search(len(d.segments), func(i int) bool { return d.segments[i].start > off })
}

// ReadAt implements [io.ReaderAt], for ranges that were written.
func (d *dataFile) ReadAt(p []byte, off int64) (n int, err error) {
	if d == nil {
		return 0, os.ErrInvalid
	}
	d.mu.RLock()
	defer d.mu.RUnlock()
	for err = d.torn; n < len(p) && err == nil; {
		s, _ := d.find(off)
		if s == nil || off >= s.end {
			return n, io.EOF
		}
		var got int
		got, err = s.file.ReadAt(p[n:][:min(int64(len(p)-n), s.end-off)], off-s.start)
		n, off = n+got, off+int64(got)
	}
	return n, err
}

// WriteAt implements [io.WriterAt].
func (d *dataFile) WriteAt(p []byte, off int64) (n int, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for n < len(p) {
		s, length, err := d.writable(off, int64(len(p)-n))
		if err == nil {
			s.synced = false
			_, err = s.file.WriteAt(p[n:][:length], off-s.start)
		}
		if err != nil {
			return n, err
		}
		n, off = n+int(length), off+length
		s.end = max(s.end, off)
	}
	return n, nil
}

// writable returns the segment for a write of n bytes, and how many of them it takes at once.
func (d *dataFile) writable(off, n int64) (s *segment, length int64, err error) {
	s, next := d.find(off)
	length = min(n, next-off)
	startsBlock := false
	if d.blockSize > 0 {
		length, startsBlock = min(length, d.blockSize-off%d.blockSize), off%d.blockSize == 0
	}
	switch {
	case s == nil:
		s, err = d.add(0)
	case startsBlock && s.start < off && s.end <= off && descriptorsLeft(s.file):
		s, err = d.add(off)
	case s.frozen:
		err = d.thaw(s)
	}
	return s, length, err
}

// descriptorsLeft reports whether less than half of the allowed descriptors are in use. The kernel hands out the lowest free one.
func descriptorsLeft(open *os.File) bool {
	probe, err := duplicate(open)
	if err != nil {
		return false
	}
	defer probe.Close()
	var limit unix.Rlimit
	return unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) == nil && uint64(probe.Fd()) < limit.Cur/2
}

func duplicate(f *os.File) (*os.File, error) {
	fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), f.Name()), nil
}

func (d *dataFile) add(start int64) (*segment, error) {
	file, err := d.create(start)
	if err != nil {
		return nil, err
	}
	s := &segment{file: file, start: start, end: start}
	d.segments = slices.Insert(d.segments, d.after(start), s)
	return s, nil
}

// thaw replaces a frozen segment's file by a copy.
func (d *dataFile) thaw(s *segment) error {
	name, named := d.nameOf(s.start), d.files.journal != nil
	file, err := d.files.createData(name + copySuffix)
	if err != nil {
		return err
	}
	if _, err = s.file.Seek(0, io.SeekStart); err == nil {
		_, err = io.CopyN(file, s.file, s.end-s.start)
	}
	if err == nil && d.synced {
		err = file.Sync()
	}
	if err == nil && named {
		err = unix.Rename(name+copySuffix, name)
	}
	if err != nil {
		d.files.removeData(name + copySuffix)
		file.Close()
		return err
	}
	s.file.Close()
	s.file, s.frozen = file, false
	return nil
}

// lend hands the next n bytes of a writer, which are at an offset here, to the worker on this host. If that cannot be done, the writer
// streams them when it is closed.
func (d *dataFile) lend(to *client.Writer, off, n int64, sums *checksums) {
	block := d.offer(off, n)
	block.Checksums = sums.of(off, n)
	to.LendBlock(block)
}

// offer opens a range for a worker. If the range is all of a segment, and too long for a spare, it freezes that.
func (d *dataFile) offer(off, n int64) client.LentBlock {
	d.mu.Lock()
	defer d.mu.Unlock()
	s, _ := d.find(off)
	if s == nil || off+n > s.end || d.torn != nil {
		return client.LentBlock{Length: n}
	}
	file, _ := duplicate(s.file)
	whole := file != nil && !s.frozen && s.start == off && s.end == off+n && n > client.MaxContent && d.splitNames() == nil
	s.frozen = s.frozen || whole
	return client.LentBlock{File: file, Offset: off - s.start, Length: n, Immutable: whole}
}

// allocate reserves the disk space of a range.
func (d *dataFile) allocate(from, to int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for from < to {
		s, n, err := d.writable(from, to-from)
		if err == nil {
			err = unix.Fallocate(int(s.file.Fd()), unix.FALLOC_FL_KEEP_SIZE, from-s.start, n)
		}
		if err != nil {
			return err
		}
		from += n
	}
	return nil
}

// release frees a range that is not read again. What it cannot free now is freed by [dataFile.Close].
func (d *dataFile) release(from, to int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.removeWithin(from, to)
	for _, s := range d.segments {
		if from, to := max(from, s.start), min(to, s.end); from < to && !s.frozen {
			_ = unix.Fallocate(int(s.file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, from-s.start, to-from)
		}
	}
}

// Truncate frees all bytes from an offset on.
func (d *dataFile) Truncate(length int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.removeWithin(length, noEnd)
	s, _ := d.find(length)
	if s == nil || s.end <= length {
		return nil
	}
	if s.end = length; s.frozen {
		return nil
	}
	return s.file.Truncate(length - s.start)
}

// Close removes all segments.
func (d *dataFile) Close() { d.release(0, noEnd) }

func (d *dataFile) removeWithin(from, to int64) {
	var removed []*os.File
	var freed int64
	d.segments = slices.DeleteFunc(d.segments, func(s *segment) bool {
		within, length := from <= s.start && s.end <= to, s.end-s.start
		if within && (d.split || length > client.MaxContent || !d.files.keepSpare(d.number, s.file)) {
			d.files.removeData(d.nameOf(s.start))
			removed, freed = append(removed, s.file), freed+length
		}
		return within
	})
	d.split = d.split && len(d.segments) > 0
	d.files.closeData(removed, freed)
}

// frozen reports whether a worker may have adopted a segment.
func (d *dataFile) frozen() bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return slices.ContainsFunc(d.segments, func(s *segment) bool { return s.frozen })
}

// The segments of a [dataFile] have names only if they are to outlive this process. The first is called NUMBER. Before there is a second
// one, or a worker may adopt it, all are called NUMBER.OFFSET. So the next process knows by the name that a segment may be a cached block.
//
// To make and remove a file costs more than to write a small one, so short ones are used again, as spares. The bytes that they still have
// are never read: they are outside of the written ranges.

const (
	sparesMax  = 16
	copySuffix = ".copy" // of a segment while it is copied
)

// create makes the file of a new segment. The first one starts at 0.
func (d *dataFile) create(start int64) (*os.File, error) {
	if len(d.segments) == 0 {
		if spare := d.files.takeSpare(d.number); spare != nil {
			return spare, nil
		}
	} else if err := d.splitNames(); err != nil {
		return nil, err
	}
	return d.files.createData(d.nameOf(start))
}

// splitNames gives the first segment a name with its offset.
func (d *dataFile) splitNames() (err error) {
	if plain := d.files.nameOf(d.number); !d.split && d.files.journal != nil {
		err = unix.Rename(plain, plain+".0")
	}
	d.split = err == nil
	return err
}

func (d *dataFile) nameOf(start int64) string {
	if !d.split {
		return d.files.nameOf(d.number)
	}
	return d.files.nameOf(d.number) + "." + strconv.FormatInt(start, 10)
}

// createData makes an empty file. It does not truncate one that is left under the name, because a worker may have adopted that.
func (x *Files) createData(name string) (*os.File, error) {
	if x.journal == nil {
		return openUnnamed(x.opts.Dir)
	}
	data, err := openData(name, unix.O_CREAT|unix.O_EXCL)
	if errors.Is(err, unix.EEXIST) && os.Remove(name) == nil {
		return openData(name, unix.O_CREAT|unix.O_EXCL)
	}
	return data, err
}

// openData is [os.OpenFile] without the five calls that offer a file to the poller.
func openData(name string, flag int) (*os.File, error) {
	for {
		fd, err := unix.Open(name, flag|unix.O_RDWR|unix.O_CLOEXEC, 0o600)
		if err == nil {
			return os.NewFile(uintptr(fd), name), nil
		}
		if err != unix.EINTR {
			return nil, &os.PathError{Op: "open", Path: name, Err: err}
		}
	}
}

// Folder returns the folder for an [Options.Dir] that may be empty. The default is not /tmp, which a reboot empties on most systems.
func Folder(dir string) string { return cmp.Or(dir, os.Getenv("TMPDIR"), "/var/tmp") }

// CheckDir makes the folder of [Options.Dir], and returns an error if nothing can be written there.
func CheckDir(dir string) error {
	dir = Folder(dir)
	var data *os.File
	err := os.MkdirAll(dir, 0o700)
	if err == nil {
		data, err = openUnnamed(dir)
	}
	if err == nil {
		_, err = data.Write([]byte{0})
		err = errors.Join(err, data.Close())
	}
	if err != nil {
		return fmt.Errorf("a writable mount cannot keep its drafts in %s: %w; name another folder by goosefs.fuse.drafts.folder or TMPDIR", dir, err)
	}
	return nil
}

func openUnnamed(dir string) (*os.File, error) {
	data, err := openData(dir, unix.O_TMPFILE)
	if err == nil {
		return data, nil
	}
	data, err = os.CreateTemp(dir, "goosefs-draft-")
	if err != nil {
		return nil, err
	}
	return data, os.Remove(data.Name())
}

func (x *Files) takeSpare(number int64) *os.File {
	x.mu.Lock()
	defer x.mu.Unlock()
	if data := x.mu.spares[number]; data != nil { // it has the name
		delete(x.mu.spares, number)
		return data
	}
	for was, data := range x.mu.spares {
		delete(x.mu.spares, was)
		if unix.Rename(x.nameOf(was), x.nameOf(number)) == nil {
			return data
		}
		data.Close()
	}
	return nil
}

func (x *Files) removeData(name string) {
	if x.journal != nil {
		os.Remove(name)
	}
}

// closeData closes removed files, which frees so many bytes.
func (x *Files) closeData(files []*os.File, length int64) {
	closeAll := func() {
		for _, file := range files {
			file.Close()
		}
	}
	if length <= client.MaxContent || measureFolder(x.opts.Dir).tight() {
		closeAll()
	} else {
		go closeAll() // the kernel takes a while to free many pages
	}
}

func (x *Files) keepSpare(number int64, data *os.File) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.journal == nil || len(x.mu.spares) >= sparesMax {
		return false
	}
	x.mu.spares[number] = data
	return true
}

// nameOf is where the bytes of a file are.
func (x *Files) nameOf(number int64) string {
	return filepath.Join(x.opts.Dir, strconv.FormatInt(number, 10))
}

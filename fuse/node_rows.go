package fuse

import (
	"io/fs"
	"iter"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// row is what a mount must know of a node for as long as the kernel knows it. Its name follows in memory. There are no pointers: the
// garbage collector does not look at rows, and the next process of the mount reads them as they are.
type row struct {
	node              uint64 // 0: the kernel forgot it
	parent            uint64 // the directory that has it by its newest name; 0: that name is gone
	lookups           uint32 // how often the kernel was told of it, and did not yet forget; it ends at the greatest number
	process           uint32 // which process of the mount told it last
	length, blockSize int64  // of a file: with its number, all that it takes to read it as it was made; see lengthInRow

	// These hold for one process. Rows refer to each other by their places in memory; 0 is none.
	nextNode, nextName uint32 // with the same hash
	first              uint32 // entry of the directory
	next, prev         uint32 // entries of the same directory

	kind    uint8 // type, as in a mode >> 12; never 0
	nameLen uint8
	used    bool // a program opened it: the kernel may have its pages
	again   bool // the kernel asked for it again
}

const rowHead = int(unsafe.Sizeof(row{}))

func (r *row) size() uint32 { return uint32(rowHead+int(r.nameLen)+7) &^ 7 }

// name is only valid until the row moves.
func (r *row) name() string {
	return unsafe.String((*byte)(unsafe.Add(unsafe.Pointer(r), rowHead)), r.nameLen)
}

const (
	ringSize    = 1 << 32 // places are uint32, and wrap by themselves
	ringAt      = 4 << 40 // where it is in the shared memory; what was never written takes no memory
	segmentSize = 64 << 10
)

// nodeRows are rows in a ring. New ones are appended. Memory is given back in segments, the oldest first, after the rows
// in it that are still needed were appended again. A process can be killed at any moment: the next one may then find a row twice,
// of which the later one is right.
type nodeRows struct {
	kept       *kept
	file       *os.File
	memory     []byte
	begin, end uint32 // begin is that of a segment
}

func mapRows(file *os.File, k *kept) (nodeRows, error) {
	var st unix.Stat_t
	err := unix.Fstat(int(file.Fd()), &st)
	if err == nil && st.Size < ringAt+ringSize {
		err = unix.Ftruncate(int(file.Fd()), ringAt+ringSize)
	}
	if err != nil {
		return nodeRows{}, &fs.PathError{Op: "extend", Path: "the memory of the mount", Err: err}
	}
	memory, err := unix.Mmap(int(file.Fd()), ringAt, ringSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nodeRows{}, &fs.PathError{Op: "map", Path: "the memory of the mount", Err: err}
	}
	places := k.rows.Load()
	t := nodeRows{kept: k, file: file, memory: memory, begin: uint32(places >> 32), end: uint32(places)}
	if t.end%segmentSize != 0 {
		clear(memory[t.end:segmentEnd(t.end)]) // a row may have been begun there
	}
	return t, nil
}

// segmentEnd is the end of the segment that has the byte before at.
func segmentEnd(at uint32) uint64 { return (uint64(at) + segmentSize - 1) / segmentSize * segmentSize }

func (t *nodeRows) unmap() {
	unix.Munmap(t.memory)
	t.memory = nil
}

func (t *nodeRows) row(at uint32) *row { return (*row)(unsafe.Pointer(&t.memory[at])) }

// size is how many bytes the ring takes.
func (t *nodeRows) size() int64 { return int64(t.end - t.begin) }

// full says that nothing may be appended.
func (t *nodeRows) full() bool { return t.size() > ringSize-3*segmentSize }

// append writes a row and gives its place.
func (t *nodeRows) append(r row, name string) (at uint32) {
	r.nameLen = uint8(len(name))
	if used := t.end % segmentSize; used == 0 || used+r.size() > segmentSize {
		t.end = uint32(segmentEnd(t.end))
		clear(t.memory[t.end:][:segmentSize])
		t.end += 8 // no row is at 0
	}
	at = t.end
	*t.row(at) = r
	copy(t.memory[int(at)+rowHead:], name)
	t.end += r.size()
	t.publish()
	return at
}

// publish lets the next process find what was written.
func (t *nodeRows) publish() { t.kept.rows.Store(uint64(t.begin)<<32 | uint64(t.end)) }

// all gives the rows of nodes that the kernel knows, the oldest first.
func (t *nodeRows) all() iter.Seq2[uint32, *row] {
	return func(yield func(uint32, *row) bool) {
		for from, end := t.begin, uint32(segmentEnd(t.end)); from != end; from += segmentSize {
			for at, r := range t.segment(from) {
				if !yield(at, r) {
					return
				}
			}
		}
	}
}

// segment gives those of the segment that begins at from.
func (t *nodeRows) segment(from uint32) iter.Seq2[uint32, *row] {
	return func(yield func(uint32, *row) bool) {
		for at := from + 8; at != t.end && int(at-from)+rowHead <= segmentSize; {
			r := t.row(at)
			if r.kind == 0 {
				return
			}
			size := r.size()
			if r.node != 0 && !yield(at, r) {
				return
			}
			at += size
		}
	}
}

// dropOldest gives the memory of the oldest segment back. Nothing in it is needed any more.
func (t *nodeRows) dropOldest() {
	old := t.begin
	t.begin += segmentSize
	t.publish()
	giveBack(t.file, ringAt+int64(old), segmentSize)
}

package blockcache

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"math"

	"goosefs/blockcache/pack"
)

// The files of the catalog and of the history are sequences of frames: a length and a crc32c of 4 bytes each, little-endian, and
// then whole entries. An entry is a byte for its kind, a byte for how many numbers it has, and those as varints.
const (
	entryHeader  = iota + 1 // the format, the store's id, the start of the cluster's sum
	entryPack               // the salt of the pack that the next packed files are in, and about how many
	entryPolicy             // see [adaptive.save]
	entryPacked             // a [savedBlock]
	entryBlock              // one of a file that is not packed
	entryEnd                // of the snapshot; the log follows
	entryRemoved            // the id and the first page of a packed file
	entryChanged            // the id of a file that is not packed, and may have lost blocks
	entryHistory            // its clock and its number of buckets
	entryGhosts             // the number of a bucket, and its ghosts

	catalogFormat = 1
	frameHead     = 8
	frameSize     = 256 << 10 // is exceeded by one entry at most
)

// entryNumbers are those of an entry. The ones that it lacks are 0.
type entryNumbers [12]uint64

func appendEntry(b []byte, kind byte, numbers ...uint64) []byte {
	b = append(b, kind, byte(len(numbers)))
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func headerEntry(storeID int64, cluster string) []byte {
	sum := pack.ClusterSum(cluster)
	return appendEntry(nil, entryHeader, catalogFormat, uint64(storeID), binary.LittleEndian.Uint64(sum[:]))
}

func frameOf(entries []byte) []byte {
	b := binary.LittleEndian.AppendUint32(make([]byte, 0, frameHead+len(entries)), uint32(len(entries)))
	return append(binary.LittleEndian.AppendUint32(b, checksum(entries)), entries...)
}

// frameWriter writes entries to a file. After an error it discards them.
type frameWriter struct {
	file    io.WriterAt
	entries []byte // not written yet
	size    int64
	err     error
}

// flush writes a frame if the entries have at least so many bytes.
func (w *frameWriter) flush(least int) {
	if len(w.entries) < least {
		return
	}
	if w.err == nil {
		_, w.err = w.file.WriteAt(frameOf(w.entries), w.size)
	}
	w.size, w.entries = w.size+frameHead+int64(len(w.entries)), w.entries[:0]
}

// readEntries calls do for the entries of a file that begins with a header, and tells it where their frame ends. It stops at the
// first frame that is missing, damaged or unreadable, and returns its offset.
func readEntries(file io.ReaderAt, header []byte, do func(kind byte, n *entryNumbers, end int64)) (size int64) {
	r := bufio.NewReaderSize(io.NewSectionReader(file, 0, maxLength), 4*frameSize)
	var numbers entryNumbers
	for {
		head, err := r.Peek(frameHead)
		if err != nil {
			return size
		}
		length, sum := int(binary.LittleEndian.Uint32(head)), binary.LittleEndian.Uint32(head[4:])
		frame, err := r.Peek(frameHead + length)
		if err != nil || length <= 0 || checksum(frame[frameHead:]) != sum || size == 0 && !bytes.HasPrefix(frame[frameHead:], header) {
			return size
		}
		for b := frame[frameHead:]; len(b) > 0; {
			n := numbers.decode(b)
			if n == 0 {
				return size
			}
			do(b[0], &numbers, size+int64(len(frame)))
			b = b[n:]
		}
		size += int64(len(frame))
		_, _ = r.Discard(len(frame)) // it is in the buffer
	}
}

// decode reads the first entry of b and returns its length, or 0 if it is malformed.
func (e *entryNumbers) decode(b []byte) (length int) {
	if len(b) < 2 || int(b[1]) > len(e) {
		return 0
	}
	*e, length = entryNumbers{}, 2
	for i := range b[1] {
		number, n := binary.Uvarint(b[length:])
		if n <= 0 {
			return 0
		}
		e[i], length = number, length+n
	}
	return length
}

// savedBlock is what the catalog has of a block.
type savedBlock struct {
	info                      FileInfo
	place                     int64 // of a packed file its first page, otherwise the block's index
	touched, last             uint64
	lasted, distance, earlier roughly
	class                     int
	proven, read, complete    bool
}

func (s *savedBlock) append(b []byte, kind byte) []byte {
	flags := uint64(s.class - nearClass)
	for i, set := range [...]bool{s.proven, s.read, s.complete} {
		if set {
			flags |= 4 << i
		}
	}
	return appendEntry(b, kind, uint64(s.info.ID), uint64(s.info.Length), uint64(s.info.BlockSize), uint64(s.place), s.touched, s.last, flags,
		uint64(s.lasted), uint64(s.distance), uint64(s.earlier))
}

func savedBlockOf(n *entryNumbers) savedBlock {
	return savedBlock{
		info: FileInfo{int64(n[0]), int64(n[1]), int64(n[2])}, place: int64(n[3]), touched: n[4], last: n[5],
		class: int(n[6]&3) + nearClass, proven: n[6]&4 != 0, read: n[6]&8 != 0, complete: n[6]&16 != 0,
		lasted: roughly(n[7]), distance: roughly(n[8]), earlier: roughly(n[9]),
	}
}

// save appends what the policy has learned.
func (a *adaptive) save(b []byte) []byte {
	return appendEntry(b, entryPolicy, a.past.now(), uint64(a.fresh), a.repeated, uint64(a.reserve), math.Float64bits(a.fraction),
		uint64(a.period.mean), uint64(a.period.deviation), uint64(a.period.samples))
}

// resume is the reverse of save. It returns the time of the history.
func (a *adaptive) resume(n *entryNumbers) (now uint64) {
	a.fresh, a.repeated, a.reserve, a.fraction = int64(n[1]), n[2], float64(n[3]), math.Float64frombits(n[4])
	a.period = period{float64(n[5]), float64(n[6]), int(n[7])}
	return n[0]
}

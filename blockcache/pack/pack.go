// Package pack is the format of a file that holds many small cached files, and of the index by which other processes find them.
//
// A pack is a sparse file. Its first page is a [Header]. Each [Record] starts on a page of its own, so that its space can be freed
// by punching a hole, and used again. Numbers are little-endian, checksums are crc32c.
//
//	header   0 "GOOSEPCK"   8 format   12 checksum   16 store id   24 salt   32 SHA-256 of the cluster's id
//	record   0 "GREC"   4 checksum   8 file id   16 length   24 block size   32 time   40 flags
//	         64 the checksums of up to 16 chunks of 64 KiB   128 the file's bytes
//
// The checksum of a record's first 128 bytes also covers the pack's salt and the record's offset. So neither a record of another
// pack nor the content of a file passes for a record.
//
// Nothing here is synced or locked. Instead each read checks the record's id, length and checksums. The bytes of an id never
// change, so a stale index, a torn write and a record that is being removed are all just [ErrMismatch].
//
// [SeekAhead] makes the reads of neighboring records cheap on hard disks.
package pack

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"sync"
	"time"
)

const (
	// Below is the length that a file in a pack stays below.
	Below = 1 << 20
	// Chunk is how many bytes one checksum covers.
	Chunk = 64 << 10
	// Page is the unit of space.
	Page = 4096
	// DataOffset is where the file's bytes begin in a record.
	DataOffset = 128

	format      = 1
	headerMagic = "GOOSEPCK"
	headerSize  = 64
	recordMagic = "GREC"
	sumsOffset  = 64
	nearFlag    = 1
)

// ErrMismatch says that the bytes are not the header or the record that was expected.
var ErrMismatch = errors.New("the pack does not hold what was expected")

// Header says whose records a pack holds.
type Header struct {
	StoreID int64
	Salt    uint64            // random
	Cluster [sha256.Size]byte // see [ClusterSum]
}

// ClusterSum stands for a cluster's id in a header.
func ClusterSum(id string) [sha256.Size]byte { return sha256.Sum256([]byte(id)) }

// Encode returns what a pack begins with.
func (h Header) Encode() []byte {
	b := make([]byte, headerSize)
	copy(b, headerMagic)
	binary.LittleEndian.PutUint32(b[8:], format)
	binary.LittleEndian.PutUint64(b[16:], uint64(h.StoreID))
	binary.LittleEndian.PutUint64(b[24:], h.Salt)
	copy(b[32:], h.Cluster[:])
	binary.LittleEndian.PutUint32(b[12:], checksum(0, b[16:]))
	return b
}

// ReadHeader reads the header of a pack. One of another format is ErrMismatch.
func ReadHeader(pack io.ReaderAt) (Header, error) {
	b := make([]byte, headerSize)
	if err := readFull(pack, b, 0); err != nil {
		return Header{}, err
	}
	if string(b[:8]) != headerMagic || binary.LittleEndian.Uint32(b[8:]) != format || binary.LittleEndian.Uint32(b[12:]) != checksum(0, b[16:]) {
		return Header{}, ErrMismatch
	}
	return Header{int64(binary.LittleEndian.Uint64(b[16:])), binary.LittleEndian.Uint64(b[24:]), [sha256.Size]byte(b[32:])}, nil
}

// Record describes a file in a pack.
type Record struct {
	ID, Length, BlockSize int64
	Time                  int64 // when it was written, in Unix nanoseconds
	Near                  bool  // another worker has the file, too
	Sums                  [Below / Chunk]uint32
}

// Fits says whether a file of a length can be in a pack.
func Fits(length int64) bool { return 0 < length && length < Below }

// Size is the space that the record of a file takes.
func Size(length int64) int64 { return (DataOffset + length + Page - 1) / Page * Page }

// Sums returns the checksums of a file that fits.
func Sums(content []byte) (sums [Below / Chunk]uint32) {
	for i := 0; i*Chunk < len(content); i++ {
		sums[i] = checksum(0, content[i*Chunk:min((i+1)*Chunk, len(content))])
	}
	return sums
}

// Write writes a record at an offset. Its head comes last, so a process that is killed leaves none without its bytes.
func (h Header) Write(pack io.WriterAt, at int64, r Record, content []byte) error {
	b := make([]byte, DataOffset)
	copy(b, recordMagic)
	for i, n := range []int64{r.ID, r.Length, r.BlockSize, r.Time} {
		binary.LittleEndian.PutUint64(b[8+8*i:], uint64(n))
	}
	if r.Near {
		b[40] = nearFlag
	}
	for i, sum := range r.Sums {
		binary.LittleEndian.PutUint32(b[sumsOffset+4*i:], sum)
	}
	binary.LittleEndian.PutUint32(b[4:], h.seal(b, at))
	if _, err := pack.WriteAt(content, at+DataOffset); err != nil {
		return err
	}
	_, err := pack.WriteAt(b, at)
	return err
}

// decode parses the head of the record at an offset.
func (h Header) decode(b []byte, at int64) (r Record, ok bool) {
	if string(b[:4]) != recordMagic || binary.LittleEndian.Uint32(b[4:]) != h.seal(b, at) {
		return r, false
	}
	number := func(off int) int64 { return int64(binary.LittleEndian.Uint64(b[off:])) }
	r = Record{ID: number(8), Length: number(16), BlockSize: number(24), Time: number(32), Near: b[40]&nearFlag != 0}
	for i := range r.Sums {
		r.Sums[i] = binary.LittleEndian.Uint32(b[sumsOffset+4*i:])
	}
	return r, r.ID > 0 && Fits(r.Length) && r.Length <= r.BlockSize
}

// seal is the checksum of a record's head in its place.
func (h Header) seal(head []byte, at int64) uint32 {
	var place [16]byte
	binary.LittleEndian.PutUint64(place[:], h.Salt)
	binary.LittleEndian.PutUint64(place[8:], uint64(at))
	return checksum(checksum(0, place[:]), head[8:DataOffset])
}

func checksum(before uint32, p []byte) uint32 {
	return crc32.Update(before, crc32.MakeTable(crc32.Castagnoli), p)
}

// readFull fills p. A pack that ends before is ErrMismatch.
func readFull(from io.ReaderAt, p []byte, off int64) error { return readAtLeast(from, p, off, len(p)) }

func readAtLeast(from io.ReaderAt, p []byte, off int64, least int) error {
	n, err := from.ReadAt(p, off)
	switch {
	case n >= least:
		return nil
	case err == io.EOF:
		return ErrMismatch
	}
	return err
}

// Reader reads files from a pack that another process writes. It is safe for concurrent use.
type Reader struct {
	pack    io.ReaderAt
	file    io.ReaderAt // the pack through the page cache
	disk    *SeekAhead
	header  Header
	buffers sync.Pool // of *[]byte
}

// NewReader reads the pack's header.
func NewReader(pack io.ReaderAt) (*Reader, error) {
	h, err := ReadHeader(pack)
	if err != nil {
		return nil, err
	}
	return h.Reader(pack, new(SeekAhead)), nil
}

// Reader returns a reader of the pack that has this header, and lies on a disk.
func (h Header) Reader(pack io.ReaderAt, disk *SeekAhead) *Reader {
	return &Reader{pack: pack, file: pack, disk: disk, header: h}
}

// By returns a reader of the same pack that reads it by other means.
func (r *Reader) By(pack io.ReaderAt) *Reader {
	return &Reader{pack: pack, file: r.file, disk: r.disk, header: r.header}
}

// Read fills p with the bytes from off on of the file with an id and a length, whose record is expected at an offset. If it fails, p
// is untouched.
func (r *Reader) Read(at, id, length int64, p []byte, off int64) error {
	end := off + int64(len(p))
	if !Fits(length) || at < Page || off < 0 || off >= end || end > length {
		return ErrMismatch
	}
	from, to := off/Chunk*Chunk, min((end+Chunk-1)/Chunk*Chunk, length)
	buf := r.buffer(Size(to - from)) // whole pages can be read straight from the disk
	defer r.buffers.Put(buf)
	head, data := (*buf)[:DataOffset], (*buf)[DataOffset:][:to-from]
	r.disk.Before(r.file, 0, at)
	began := time.Now()
	var err error
	if from == 0 {
		err = readAtLeast(r.pack, *buf, at, DataOffset+len(data))
	} else if err = readFull(r.pack, head, at); err == nil {
		err = readFull(r.pack, data, at+DataOffset+from)
	}
	if err != nil {
		return err
	}
	r.disk.Took(len(data), time.Since(began))
	record, ok := r.header.decode(head, at)
	if !ok || record.ID != id || record.Length != length {
		return ErrMismatch
	}
	for chunk := from; chunk < to; chunk += Chunk {
		if checksum(0, data[chunk-from:min(chunk+Chunk, to)-from]) != record.Sums[chunk/Chunk] {
			return ErrMismatch
		}
	}
	copy(p, data[off-from:])
	return nil
}

func (r *Reader) buffer(n int64) *[]byte {
	buf, _ := r.buffers.Get().(*[]byte)
	if buf == nil || int64(cap(*buf)) < n {
		b := make([]byte, n, (n/Chunk+1)*Chunk)
		return &b
	}
	*buf = (*buf)[:n]
	return buf
}

// RecordAt reads the head of the record at an offset. It is ErrMismatch if none begins there and ends by end.
func (h Header) RecordAt(pack io.ReaderAt, at, end int64) (Record, error) {
	head := make([]byte, DataOffset)
	if err := readFull(pack, head, at); err != nil {
		return Record{}, err
	}
	r, ok := h.decode(head, at)
	if !ok || at+Size(r.Length) > end {
		return Record{}, ErrMismatch
	}
	return r, nil
}

// Intact reports whether b, which was read at an offset, begins with the whole record of a file.
func (h Header) Intact(b []byte, at, id, length int64) bool {
	if int64(len(b)) < DataOffset+length {
		return false
	}
	r, ok := h.decode(b, at)
	return ok && r.ID == id && r.Length == length && r.Sums == Sums(b[DataOffset:][:length])
}

// An index is a hash table of slots: 8 bytes of file id, 8 of offset, or zeros. An id is in one of the window slots from its home
// on. A reader looks at all of them with one read, so a slot is freed by zeroing it. The window of the last home is part of the
// table, too.
const (
	slotSize   = 16
	window     = 32
	leastHomes = 256
)

// Index tells other processes where in a pack the record of a file is. Its size is fixed: in a full window, a new file takes the slot
// of another one, whose reader then asks the worker. The zero value is empty, and of the smallest size.
type Index struct{ table []byte }

// NewIndex returns an index that so many files fill by half.
func NewIndex(files int) *Index { return &Index{make([]byte, IndexSize(files))} }

// IndexSize is the length of the table of [NewIndex].
func IndexSize(files int) int64 { return int64(max(leastHomes, 2*files)+window) * slotSize }

// Capacity is how many files a table of a size holds before windows begin to be full.
func Capacity(size int64) int { return int(homesOf(size) * 2 / 3) }

// Bytes is the table as [Lookup] reads it. It is valid until the next change.
func (x *Index) Bytes() []byte { return x.table }

// Set notes where a file is.
func (x *Index) Set(id, at int64) {
	if x.table == nil {
		*x = *NewIndex(0)
	}
	place(x.table[home(id, int64(len(x.table))):][:window*slotSize], id, at)
}

// Table is a file with the bytes of an [Index].
type Table interface {
	io.ReaderAt
	io.WriterAt
}

// Update notes in a table of a size that a file is at an offset, or is there no longer.
func Update(table Table, size, id, at int64, present bool) error {
	slots, first := make([]byte, window*slotSize), home(id, size)
	if err := readFull(table, slots, first); err != nil {
		return err
	}
	slot, found := find(slots, id)
	switch there := found && offsetIn(slots[slot:]) == at; {
	case there == present:
		return nil
	case present:
		slot = place(slots, id, at)
	default:
		clear(slots[slot:][:slotSize])
	}
	_, err := table.WriteAt(slots[slot:][:slotSize], first+slot)
	return err
}

// Lookup reads from a table of a size where a file is; 0 says that it is not in the pack. The table may change meanwhile, so the
// answer is a hint. A table that is shorter than its size is ErrMismatch.
func Lookup(table io.ReaderAt, size, id int64) (at int64, err error) {
	if homesOf(size) < leastHomes {
		return 0, ErrMismatch
	}
	slots := make([]byte, window*slotSize)
	if err := readFull(table, slots, home(id, size)); err != nil {
		return 0, err
	}
	if slot, found := find(slots, id); found {
		return offsetIn(slots[slot:]), nil
	}
	return 0, nil
}

func homesOf(size int64) int64 { return size/slotSize - window }

// home is the offset of the first slot that an id may be in. Ids differ in few bits, so they are mixed as in SplitMix64.
func home(id, size int64) int64 {
	z := uint64(id)
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return int64((z^z>>31)%uint64(homesOf(size))) * slotSize
}

func idIn(slot []byte) int64     { return int64(binary.LittleEndian.Uint64(slot)) }
func offsetIn(slot []byte) int64 { return int64(binary.LittleEndian.Uint64(slot[8:])) }

// find returns the offset of the first slot with an id.
func find(slots []byte, id int64) (slot int64, found bool) {
	for ; slot < int64(len(slots)); slot += slotSize {
		if idIn(slots[slot:]) == id {
			return slot, true
		}
	}
	return 0, false
}

// place fills the slot of an id in its window, or a free one, or any.
func place(slots []byte, id, at int64) (slot int64) {
	slot, ok := find(slots, id)
	if !ok {
		slot, ok = find(slots, 0)
	}
	if !ok {
		slot = at / Page % window * slotSize
	}
	binary.LittleEndian.PutUint64(slots[slot:], uint64(id))
	binary.LittleEndian.PutUint64(slots[slot+8:], uint64(at))
	return slot
}

package pack

import (
	"encoding/binary"
	"io"
)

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

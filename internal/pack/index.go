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

// Index says where in a pack the record of a file is. It is not stored: [Header.Scan] gives all that it holds. The zero value is
// empty.
type Index struct{ table []byte }

// Bytes is the table as [Lookup] reads it. It is valid until the next change.
func (x *Index) Bytes() []byte { return x.table }

// Set notes where a file is, and returns the part of the table that has changed. If the table has grown, that is all of it.
func (x *Index) Set(id, at int64) (changed Extent) {
	if slot, ok := place(x.table, id, at); ok {
		return Extent{slot, slotSize}
	}
	for homes := max(leastHomes, 2*homesOf(int64(len(x.table)))); ; homes *= 2 {
		if table, ok := rehash(x.table, homes); ok {
			if _, ok := place(table, id, at); ok {
				x.table = table
				return Extent{0, int64(len(table))}
			}
		}
	}
}

// Delete forgets a file, unless it is at another offset by now. It returns the part of the table that has changed.
func (x *Index) Delete(id, at int64) (changed Extent) {
	if len(x.table) == 0 {
		return Extent{}
	}
	first := home(id, int64(len(x.table)))
	slot, found := find(x.table[first:][:window*slotSize], id)
	if !found || offsetIn(x.table[first+slot:]) != at {
		return Extent{}
	}
	clear(x.table[first+slot:][:slotSize])
	return Extent{first + slot, slotSize}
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

// place fills the slot of an id, or a free one in its window.
func place(table []byte, id, at int64) (slot int64, ok bool) {
	if len(table) == 0 {
		return 0, false
	}
	first := home(id, int64(len(table)))
	slots := table[first:][:window*slotSize]
	if slot, ok = find(slots, id); !ok {
		slot, ok = find(slots, 0)
	}
	if ok {
		binary.LittleEndian.PutUint64(slots[slot:], uint64(id))
		binary.LittleEndian.PutUint64(slots[slot+8:], uint64(at))
	}
	return first + slot, ok
}

// rehash copies a table into a new one. It fails if a window of that is full.
func rehash(old []byte, homes int64) (table []byte, ok bool) {
	table = make([]byte, (homes+window)*slotSize)
	for ; len(old) > 0; old = old[slotSize:] {
		if id := idIn(old); id != 0 {
			if _, ok := place(table, id, offsetIn(old)); !ok {
				return nil, false
			}
		}
	}
	return table, true
}

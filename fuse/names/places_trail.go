package names

import (
	"encoding/binary"

	"goosefs/ufs"

	"github.com/cespare/xxhash/v2"
)

// FORMERLY Package places gives the offsets of readdir their meaning.
//
// A place in a directory is a [listing.Cursor]: the names that have come. Its offset is a hash of that cursor, so it means the same to every
// handle and process, and in the kernel's cache. While the name before the place exists, a listing finds the place again. For the time after,
// a [Journal] has the names that were given out.

// placeBit is set in the offsets of places. Those of "." and ".." are counts.
const placeBit = 1 << 62

// IsPlace reports whether an offset is that of a place.
func IsPlace(offset uint64) bool { return offset&placeBit != 0 }

// position is a cursor that knows its offset.
type position struct {
	cursor ufs.Cursor
	token  []byte
}

func (p *position) offset() uint64 {
	p.token = p.cursor.AppendToken(p.token[:0])
	return placeBit | xxhash.Sum64(p.token)>>2
}

// Trail is one reading of a directory. One goroutine uses it.
//
// It writes records to the journal. A record has a cursor's token after its length in two bytes, and then the names that followed. Each name
// is three lengths in a byte each, and the bytes of the last: what it shares with the name before at its beginning and at its end, and the rest.
// One byte stands for lengths that are those of the name before.
type Trail struct {
	journal *TrailJournal
	dir     uint64
	position
	record  []byte  // that is not saved yet
	last    string  // name in it
	lengths [3]byte // of that
}

// recordBytes is the length at which a record ends.
const recordBytes = 4096

// sameLengths is no first length: two names do not share 255 bytes.
const sameLengths = 255

// Trail begins a reading of a directory at a cursor.
func (j *TrailJournal) Trail(dir uint64, from ufs.Cursor) *Trail {
	return &Trail{journal: j, dir: dir, position: position{cursor: from}}
}

// Cursor returns the place behind the last name.
func (t *Trail) Cursor() ufs.Cursor { return t.cursor.Clone() }

// Admit moves past a name of up to 255 bytes, and returns the offset behind it. It reports whether the name was still to come.
func (t *Trail) Admit(name string) (offset uint64, ok bool) {
	if len(t.record) >= recordBytes {
		t.Save()
	}
	if t.last == "" {
		t.record = t.cursor.AppendToken(append(t.record[:0], 0, 0))
		binary.LittleEndian.PutUint16(t.record, uint16(len(t.record)-2))
	}
	if !t.cursor.Admit(name) {
		return 0, false
	}
	head, tail := shared(t.last, name)
	rest := name[head : len(name)-tail]
	lengths := [3]byte{byte(head), byte(tail), byte(len(rest))}
	if t.last != "" && lengths == t.lengths {
		t.record = append(t.record, sameLengths)
	} else {
		t.record = append(t.record, lengths[:]...)
	}
	t.record, t.last, t.lengths = append(t.record, rest...), name, lengths
	return t.offset(), true
}

// Save puts the places so far into the journal. It is called before their offsets are given to the kernel.
func (t *Trail) Save() {
	if t.last != "" {
		t.journal.append(t.dir, t.record)
	}
	t.record, t.last = t.record[:0], ""
}

// shared returns how many bytes two names have in common at their beginning and, besides those, at their end.
func shared(a, b string) (head, tail int) {
	most := min(len(a), len(b))
	for head < most && a[head] == b[head] {
		head++
	}
	for head+tail < most && a[len(a)-1-tail] == b[len(b)-1-tail] {
		tail++
	}
	return head, tail
}

// search returns the place in a record that has an offset. A record may be torn, since its process can die at any moment.
func search(record []byte, offset uint64) (ufs.Cursor, bool) {
	if len(record) < 2 || len(record) < 2+int(binary.LittleEndian.Uint16(record)) {
		return ufs.Cursor{}, false
	}
	end := 2 + int(binary.LittleEndian.Uint16(record))
	cursor, err := ufs.ParseToken(record[2:end])
	p, name := position{cursor: cursor}, ""
	var head, tail, length int
	for rest := record[end:]; err == nil && len(rest) > 0; {
		switch {
		case rest[0] == sameLengths:
			rest = rest[1:]
		case len(rest) >= 3:
			head, tail, length, rest = int(rest[0]), int(rest[1]), int(rest[2]), rest[3:]
		default:
			return ufs.Cursor{}, false
		}
		if head+tail > len(name) || length > len(rest) {
			break
		}
		name, rest = name[:head]+string(rest[:length])+name[len(name)-tail:], rest[length:]
		if p.cursor.Admit(name) && p.offset() == offset {
			return p.cursor, true
		}
	}
	return ufs.Cursor{}, false
}

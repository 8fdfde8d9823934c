package names

import (
	"encoding/binary"
	"iter"
	"os"
	"slices"
	"sync"

	"goosefs/ufs"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sys/unix"
)

// Places give the offsets of readdir their meaning.
//
// A place in a directory is a [ufs.Cursor]: the names that have come. Its offset is a hash of that cursor, so it means the same to every
// handle and process, and in the kernel's cache. While the name before the place exists, a listing finds the place again. For the time after,
// a [TrailJournal] has the names that were given out.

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

// TrailUsers is who may still come back to a place. Its methods are called with the journal's lock.
type TrailUsers interface {
	// Needed reports whether a directory is open, or the kernel may show its names from its cache.
	Needed(dir uint64) bool
	// Lost is called with directories of which some places are no longer recorded.
	Lost(dirs map[uint64]bool)
}

// TrailJournal has the places that were given out, in under 3 bytes each if names are numbered. It is in the memory that the processes of a mount
// share, so a reading goes on after a takeover.
//
// It consists of segments. Each has records of trails, after their length in four bytes and their directory in eight; a length of 0 is the end.
// A segment is freed when none of its directories is needed. If all segments are needed, the oldest one is. Nothing is ever wrong for that:
// a place is recognized by its hash.
type TrailJournal struct {
	file  *os.File
	base  int64
	most  int // segments
	users TrailUsers

	mu       sync.Mutex
	segments []*segment // oldest first
}

type segment struct {
	slot      int
	used      int // bytes
	dirs      map[uint64]bool
	inherited bool // from an earlier process, whose open directories are not known
}

const (
	segmentBytes = 64 << 10
	headerBytes  = 12
	slots        = 1024
)

// OpenTrail uses a part of a file that begins at base, and at most so many bytes of memory there. It takes over what an earlier process has left.
func OpenTrail(file *os.File, base, bytes int64, users TrailUsers) *TrailJournal {
	j := &TrailJournal{file: file, base: base, most: int(min(max(bytes/segmentBytes, 2), slots)), users: users}
	for slot := range slots {
		var length [4]byte
		if _, err := file.ReadAt(length[:], j.start(slot)); err != nil {
			break // the end of the file
		}
		if length == [4]byte{} {
			continue
		}
		s := &segment{slot: slot, used: segmentBytes, dirs: map[uint64]bool{}, inherited: true}
		for dir := range j.records(s) {
			s.dirs[dir] = true
		}
		j.segments = append(j.segments, s)
	}
	return j
}

func (j *TrailJournal) start(slot int) int64 { return j.base + int64(slot)*segmentBytes }

// Find returns the place that an offset in a directory stands for.
func (j *TrailJournal) Find(dir, offset uint64) (ufs.Cursor, bool) {
	j.mu.Lock()
	segments := slices.DeleteFunc(slices.Clone(j.segments), func(s *segment) bool { return !s.dirs[dir] })
	j.mu.Unlock()
	for _, s := range slices.Backward(segments) {
		for of, record := range j.records(s) {
			if of != dir {
				continue
			}
			if cursor, found := search(record, offset); found {
				return cursor, true
			}
		}
	}
	return ufs.Cursor{}, false
}

// records yields those of a segment, with their directories. It needs no lock.
func (j *TrailJournal) records(s *segment) iter.Seq2[uint64, []byte] {
	return func(yield func(uint64, []byte) bool) {
		rest := make([]byte, segmentBytes)
		_, _ = j.file.ReadAt(rest, j.start(s.slot)) // zeros are the end
		for len(rest) >= headerBytes {
			length, dir := binary.LittleEndian.Uint32(rest), binary.LittleEndian.Uint64(rest[4:])
			rest = rest[headerBytes:]
			if length == 0 || int64(length) > int64(len(rest)) || !yield(dir, rest[:length]) {
				return
			}
			rest = rest[length:]
		}
	}
}

func (j *TrailJournal) append(dir uint64, record []byte) {
	b := make([]byte, 0, headerBytes+len(record))
	b = append(binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint32(b, uint32(len(record))), dir), record...)
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.segments) == 0 || j.segments[len(j.segments)-1].used+len(b) > segmentBytes {
		j.growLocked()
	}
	s := j.segments[len(j.segments)-1]
	if _, err := j.file.WriteAt(b, j.start(s.slot)+int64(s.used)); err != nil {
		j.users.Lost(map[uint64]bool{dir: true})
		return
	}
	s.used += len(b)
	s.dirs[dir] = true
}

// growLocked begins a segment.
func (j *TrailJournal) growLocked() {
	if len(j.segments) >= j.most {
		j.trimLocked()
	}
	for len(j.segments) >= j.most {
		j.users.Lost(j.segments[0].dirs)
		j.free(j.segments[0])
		j.segments = slices.Delete(j.segments, 0, 1)
	}
	var taken [slots]bool
	for _, s := range j.segments {
		taken[s.slot] = true
	}
	j.segments = append(j.segments, &segment{slot: slices.Index(taken[:], false), dirs: map[uint64]bool{}})
}

// Trim frees the segments that nobody needs.
func (j *TrailJournal) Trim() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.trimLocked()
}

func (j *TrailJournal) trimLocked() {
	j.segments = slices.DeleteFunc(j.segments, func(s *segment) bool {
		if s.inherited {
			return false
		}
		for dir := range s.dirs {
			if j.users.Needed(dir) {
				return false
			}
		}
		j.free(s)
		return true
	})
}

func (j *TrailJournal) free(s *segment) {
	// Old records that stay cost memory, and nothing else.
	_ = unix.Fallocate(int(j.file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, j.start(s.slot), segmentBytes)
}

// Inherited reports whether a directory may still be read through a handle of an earlier process.
func (j *TrailJournal) Inherited(dir uint64) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.ContainsFunc(j.segments, func(s *segment) bool { return s.inherited && s.dirs[dir] })
}

// Disown is called when all handles of earlier processes are closed.
func (j *TrailJournal) Disown() {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, s := range j.segments {
		s.inherited = false
	}
}

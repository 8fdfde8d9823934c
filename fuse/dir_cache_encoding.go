package fuse

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"time"

	"goosefs/client"
)

// encodedDir is a listing in few bytes: some 50 an entry, and none that the garbage collector must look at. What the mount
// asks for anew whenever somebody wants it (where a file is in the under file system, for one) is left out.
type encodedDir struct {
	path    string              // of the directory
	pieces  [][]byte            // of whole entries, so that none is copied when there are more
	bytes   int64               // of all pieces
	owners  []string            // owners and groups
	places  [][]client.Location // of blocks
	index   []indexEntry        // every markEach-th entry
	count   int
	scratch []byte
	last    string // name that was added
}

// indexEntry is where an entry begins.
type indexEntry struct {
	name      string
	piece, at int
}

const (
	indexEvery = 64

	pieceLeast = 512 // bytes; each is twice as long as the one before
	pieceMost  = 64 << 10
)

// errNotEncodable says that an entry is not like those that encodedDir supports.
var errNotEncodable = errors.New("the entry cannot be encoded")

// add appends an entry.
func (s *encodedDir) add(info client.Info) error {
	if info.Path != childPath(s.path, info.Name) {
		return errNotEncodable
	}
	if s.count > 0 && info.Name <= s.last {
		return errNotEncodable // find wants them in order
	}
	if !pushed(info) {
		return errNotEncodable
	}
	flags := uint64(info.ReadPolicy) << 7
	for bit, on := range []bool{info.Dir, info.Completed, info.Cacheable, info.MountPoint, info.Symlink != "", info.ReadOnly, info.Number != 0} {
		if on {
			flags |= 1 << bit
		}
	}
	b := binary.AppendUvarint(s.scratch[:0], flags)
	b = binary.AppendVarint(b, info.ID)
	b = binary.AppendVarint(b, info.Length)
	b = binary.AppendVarint(b, info.BlockSize)
	b = binary.AppendUvarint(b, uint64(info.Mode))
	b = binary.AppendUvarint(b, uint64(info.Percent))
	b = binary.AppendUvarint(b, s.owner(info.Owner))
	b = binary.AppendUvarint(b, s.owner(info.Group))
	b = appendTime(b, info.Modified)
	b = appendTime(b, info.Accessed)
	b = appendTime(b, info.Changed)
	if info.Symlink != "" {
		b = appendBytes(b, info.Symlink)
	}
	if info.Number != 0 {
		patched := map[bool]uint64{true: 1}[info.Patched]
		b = binary.AppendUvarint(binary.AppendVarint(binary.AppendVarint(b, info.Number), info.Revision), uint64(info.Links)<<1|patched)
	}
	b = binary.AppendUvarint(b, uint64(len(info.Blocks)))
	for i, block := range info.Blocks {
		if b := info.Block(int64(i)); block.ID != b.ID || block.Offset != b.Offset || block.Length != b.Length {
			return errNotEncodable
		}
		b = binary.AppendUvarint(b, s.place(block.Locations))
	}
	piece := s.room(len(info.Name) + len(b) + 2*binary.MaxVarintLen64)
	if s.count%indexEvery == 0 {
		s.index = append(s.index, indexEntry{info.Name, len(s.pieces) - 1, len(*piece)})
	}
	s.scratch, s.last = b, info.Name
	*piece = appendBytes(appendBytes(*piece, info.Name), b)
	s.count++
	return nil
}

// room gives a piece in which n more bytes have room.
func (s *encodedDir) room(n int) *[]byte {
	size := pieceLeast
	if last := len(s.pieces) - 1; last >= 0 {
		if p := &s.pieces[last]; cap(*p)-len(*p) >= n {
			return p
		}
		size = min(pieceMost, 2*cap(s.pieces[last]))
	}
	size = max(size, n)
	s.pieces = append(s.pieces, make([]byte, 0, size))
	s.bytes += int64(size)
	return &s.pieces[len(s.pieces)-1]
}

// trim gives back the room for further entries.
func (s *encodedDir) trim() {
	if len(s.pieces) == 0 {
		return
	}
	last := &s.pieces[len(s.pieces)-1]
	s.bytes -= int64(cap(*last))
	*last, s.scratch = slices.Clone(*last), nil
	s.bytes += int64(cap(*last))
}

// appendBytes appends bytes and, before them, how many.
func appendBytes[T string | []byte](b []byte, v T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(v))), v...)
}

func (s *encodedDir) owner(name string) uint64 {
	i := slices.Index(s.owners, name)
	if i < 0 {
		i = len(s.owners)
		s.owners = append(s.owners, name)
	}
	return uint64(i)
}

// place is the number of a block's locations. Those of neighbours are the same as a rule.
func (s *encodedDir) place(at []client.Location) uint64 {
	for i := len(s.places) - 1; i >= 0; i-- {
		if slices.Equal(s.places[i], at) {
			return uint64(i)
		}
	}
	s.places = append(s.places, at)
	return uint64(len(s.places) - 1)
}

// appendTime appends a time. That there is none is kept. One number of nanoseconds would end in the year 2262.
func appendTime(b []byte, t time.Time) []byte {
	if t.IsZero() {
		return binary.AppendUvarint(b, 0)
	}
	return binary.AppendVarint(binary.AppendUvarint(b, uint64(t.Nanosecond()%1e6)+1), t.UnixMilli())
}

// size is how many bytes it takes, about.
func (s *encodedDir) size() int64 {
	const each = 64
	n := s.bytes + int64(len(s.path)+each*(1+len(s.owners)+len(s.index)))
	for _, at := range s.places {
		n += int64(each * (1 + 2*len(at)))
	}
	return n
}

// encodedDirReader reads entries one after the other.
type encodedDirReader struct {
	s    *encodedDir
	rest []byte // of a piece
	then int    // the piece behind it
}

func (s *encodedDir) read() *encodedDirReader { return &encodedDirReader{s: s} }

// more goes on to the next piece if need be. It is false at the end.
func (r *encodedDirReader) more() bool {
	if len(r.rest) == 0 && r.then < len(r.s.pieces) {
		r.rest = r.s.pieces[r.then]
		r.then++
	}
	return len(r.rest) > 0
}

// find is the entry of a name.
func (s *encodedDir) find(name string) (info client.Info, ok bool) {
	i, exact := slices.BinarySearchFunc(s.index, name, func(m indexEntry, name string) int { return strings.Compare(m.name, name) })
	if !exact {
		i--
	}
	if i < 0 {
		return client.Info{}, false
	}
	r := &encodedDirReader{s, s.pieces[s.index[i].piece][s.index[i].at:], s.index[i].piece + 1}
	for range indexEvery {
		if !r.more() {
			break
		}
		here := r.bytes()
		if string(here) == name {
			return r.entry(here), true
		}
		r.bytes()
	}
	return client.Info{}, false
}

// next is the next entry.
func (r *encodedDirReader) next() (info client.Info, more bool) {
	if !r.more() {
		return client.Info{}, false
	}
	return r.entry(r.bytes()), true
}

// entry is what follows a name.
func (r *encodedDirReader) entry(name []byte) (info client.Info) {
	r.unsigned() // its length
	info.Path = childPath(r.s.path, string(name))
	info.Name = info.Path[len(info.Path)-len(name):]
	flags := r.unsigned()
	info.Dir, info.Completed, info.Cacheable, info.MountPoint = flags&1 != 0, flags&2 != 0, flags&4 != 0, flags&8 != 0
	info.ReadPolicy = client.ReadPolicy(flags >> 7)
	info.ReadOnly = flags&32 != 0
	info.ID, info.Length, info.BlockSize = r.signed(), r.signed(), r.signed()
	info.Mode, info.Percent = uint32(r.unsigned()), int(r.unsigned())
	info.Owner, info.Group = r.s.owners[r.unsigned()], r.s.owners[r.unsigned()]
	info.Modified, info.Accessed, info.Changed = r.time(), r.time(), r.time()
	if flags&16 != 0 {
		info.Symlink = string(r.bytes())
	}
	if flags&64 != 0 {
		info.Number, info.Revision = r.signed(), r.signed()
		links := r.unsigned()
		info.Links, info.Patched = int(links>>1), links&1 != 0
	}
	if blocks := int(r.unsigned()); blocks > 0 {
		info.Blocks = make([]client.Block, blocks)
		for i := range info.Blocks {
			info.Blocks[i] = info.Block(int64(i))
			info.Blocks[i].Locations = r.s.places[r.unsigned()]
		}
	}
	return info
}

// bytes are those that appendBytes appended.
func (r *encodedDirReader) bytes() []byte {
	n := r.unsigned()
	b := r.rest[:n]
	r.rest = r.rest[n:]
	return b
}

func (r *encodedDirReader) unsigned() uint64 {
	v, n := binary.Uvarint(r.rest)
	r.rest = r.rest[n:]
	return v
}

func (r *encodedDirReader) signed() int64 {
	v, n := binary.Varint(r.rest)
	r.rest = r.rest[n:]
	return v
}

func (r *encodedDirReader) time() time.Time {
	nanos := r.unsigned()
	if nanos == 0 {
		return time.Time{}
	}
	return time.UnixMilli(r.signed()).Add(time.Duration(nanos - 1))
}

func childPath(dir, name string) string {
	if dir == "/" {
		return "/" + name
	}
	return dir + "/" + name
}

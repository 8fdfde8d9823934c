package names

import (
	"encoding/binary"
	"iter"
	"slices"
	"sort"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
)

// sortedRecords maps names to values, in the order of the names. It packs them into chunks, at which the garbage collector need not look,
// and a change rewrites only one of those. No chunk is empty. The values that it returns are valid until the next change.
type sortedRecords struct {
	chunks  [][]byte // of records: a name and a value, each after its length
	count   int
	bytes   int64  // the capacity of all chunks
	highest string // no name is above it
}

const chunkBytes = 1024

func (s *sortedRecords) size() int64 {
	const sliceHeader = 24
	return s.bytes + int64(sliceHeader*cap(s.chunks))
}

// chunkOf returns the index of the chunk in which a name is, or would be. There is one at least.
func (s *sortedRecords) chunkOf(name string) int {
	return max(0, sort.Search(len(s.chunks), func(i int) bool {
		first := decoder(s.chunks[i])
		return string(first.bytes()) > name
	})-1)
}

// locate returns the range of a name's record in a chunk. If there is none, the range is empty and where it would be.
func locate(chunk []byte, name string) (from, to int, value []byte) {
	for rest := decoder(chunk); len(rest) > 0; from = len(chunk) - len(rest) {
		here, value := rest.bytes(), rest.bytes()
		if string(here) == name {
			return from, len(chunk) - len(rest), value
		}
		if string(here) > name {
			break
		}
	}
	return from, from, nil
}

func (s *sortedRecords) find(name string) (value []byte, ok bool) {
	if len(s.chunks) == 0 {
		return nil, false
	}
	from, to, value := locate(s.chunks[s.chunkOf(name)], name)
	return value, from < to
}

// after yields the names above one, and their values.
func (s *sortedRecords) after(name string) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		for _, chunk := range s.chunks[s.chunkOf(name):] {
			for rest := decoder(chunk); len(rest) > 0; {
				here, value := rest.bytes(), rest.bytes()
				if string(here) > name && !yield(here, value) {
					return
				}
			}
		}
	}
}

func (s *sortedRecords) set(name string, value []byte) {
	var buffer [256]byte
	record := appendBytes(appendBytes(buffer[:0], name), value)
	if name > s.highest || len(s.chunks) == 0 {
		s.highest = name
		s.push(record)
		return
	}
	i := s.chunkOf(name)
	from, to, _ := locate(s.chunks[i], name)
	if from == to {
		s.count++
	}
	s.replace(i, slices.Replace(s.chunks[i], from, to, record...))
	if len(s.chunks[i]) > chunkBytes {
		s.split(i)
	}
}

// push adds a record behind all others, as most of a listing are.
func (s *sortedRecords) push(record []byte) {
	s.count++
	last := len(s.chunks) - 1
	if last < 0 || len(s.chunks[last])+len(record) > chunkBytes {
		s.trim()
		s.chunks = append(s.chunks, nil)
		last++
	}
	s.replace(last, append(s.chunks[last], record...))
}

func (s *sortedRecords) remove(name string) {
	if len(s.chunks) == 0 {
		return
	}
	i := s.chunkOf(name)
	from, to, _ := locate(s.chunks[i], name)
	if from == to {
		return
	}
	s.count--
	s.replace(i, slices.Delete(s.chunks[i], from, to))
	if len(s.chunks[i]) == 0 {
		s.replace(i, nil)
		s.chunks = slices.Delete(s.chunks, i, i+1)
	}
}

// split halves a chunk, unless its last record is more than half of it.
func (s *sortedRecords) split(i int) {
	chunk := s.chunks[i]
	rest := decoder(chunk)
	for len(rest) > len(chunk)/2 {
		rest.bytes()
		rest.bytes()
	}
	if len(rest) > 0 {
		s.chunks = slices.Insert(s.chunks, i+1, nil)
		s.replace(i, slices.Clone(chunk[:len(chunk)-len(rest)]))
		s.replace(i+1, slices.Clone([]byte(rest)))
	}
}

// trim gives back the room for further records in the last chunk.
func (s *sortedRecords) trim() {
	if last := len(s.chunks) - 1; last >= 0 && cap(s.chunks[last]) > len(s.chunks[last])*9/8 {
		s.replace(last, slices.Clone(s.chunks[last]))
	}
}

func (s *sortedRecords) replace(i int, chunk []byte) {
	s.bytes += int64(cap(chunk) - cap(s.chunks[i]))
	s.chunks[i] = chunk
}

// appendBytes appends bytes after their length.
func appendBytes[T string | []byte](b []byte, v T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(v))), v...)
}

// decoder consumes what this package has encoded.
type decoder []byte

func (d *decoder) bytes() []byte {
	if n := int((*d)[0]); n < 0x80 { // nearly all, and a lookup skips many
		b := (*d)[1 : 1+n]
		*d = (*d)[1+n:]
		return b
	}
	n := d.unsigned()
	b := (*d)[:n]
	*d = (*d)[n:]
	return b
}

func (d *decoder) unsigned() uint64 {
	v, n := binary.Uvarint(*d)
	*d = (*d)[n:]
	return v
}

func (d *decoder) signed() int64 {
	v, n := binary.Varint(*d)
	*d = (*d)[n:]
	return v
}

// codec encodes the attributes of one directory's entries, in some 15 bytes each. It stores once what neighbours have in common. It leaves
// out what a mount asks for anew whenever it is wanted, such as a file's path in its source.
type codec struct {
	shapes     []shape
	places     [][]client.Location // of blocks
	acls       [][]client.ACLEntry
	aclEntries int // in all of those
	locations  int // in all places

	// Ids and times count from those of the first entry.
	id, millis int64
}

// shape is the attributes of which a directory has few combinations.
type shape struct {
	owner, group string
	blockSize    int64
	mode         uint32
	acl          uint32 // its index in codec.acls, plus 1; 0: none
	defaultACL   uint32 // likewise
	percent      int
	policy       client.ReadPolicy

	dir, completed, cacheable, mountPoint, readOnly, patched bool

	// Which fields follow.
	link, numbered, aligned bool
}

// idStep is the distance between the ids of files that were made one after the other. Any value is correct; this one saves bytes.
const idStep = 1 << 24

// encodable reports whether an entry of a directory can be kept. A consistent namespace pushes nothing.
func encodable(dir string, info client.Info) bool {
	for i, block := range info.Blocks {
		if usual := info.Block(int64(i)); block.ID != usual.ID || block.Offset != usual.Offset || block.Length != usual.Length {
			return false
		}
	}
	return info.Path == Child(dir, info.Name) && !wire.NamePlaceholder(info.ID) && !info.ReadPolicy.Consistent()
}

// size is about how many bytes the common parts take.
func (c *codec) size() int64 {
	return int64(96*cap(c.shapes) + 24*cap(c.places) + 128*c.locations + 64*c.aclEntries)
}

func (c *codec) append(b []byte, info client.Info) []byte {
	if len(c.shapes) == 0 {
		c.id, c.millis = info.ID, info.Modified.UnixMilli()
	}
	id := info.ID - c.id
	s := shape{
		info.Owner, info.Group, info.BlockSize, info.Mode, c.internACL(info.ACL), c.internACL(info.DefaultACL), info.Percent, info.ReadPolicy,
		info.Dir, info.Completed, info.Cacheable, info.MountPoint, info.ReadOnly, info.Patched,
		info.Symlink != "", info.Number != 0, id%idStep == 0,
	}
	if s.aligned {
		id /= idStep
	}
	b = binary.AppendUvarint(b, intern(&c.shapes, s, func(a, b shape) bool { return a == b }))
	b = binary.AppendVarint(binary.AppendVarint(b, id), info.Length)
	b = appendTime(b, info.Modified, c.millis)
	b = appendTime(b, info.Accessed, info.Modified.UnixMilli())
	b = appendTime(b, info.Changed, info.Modified.UnixMilli())
	if s.link {
		b = appendBytes(b, info.Symlink)
	}
	if s.numbered {
		b = binary.AppendVarint(binary.AppendVarint(b, info.Number-info.ID), info.Revision)
		b = binary.AppendUvarint(b, uint64(info.Links))
	}
	for _, block := range info.Blocks {
		known := len(c.places)
		b = binary.AppendUvarint(b, intern(&c.places, block.Locations, slices.Equal))
		c.locations += (len(c.places) - known) * len(block.Locations)
	}
	return b
}

func (c *codec) internACL(list []client.ACLEntry) uint32 {
	if len(list) == 0 {
		return 0
	}
	known := len(c.acls)
	index := intern(&c.acls, list, slices.Equal)
	c.aclEntries += (len(c.acls) - known) * len(list)
	return uint32(index) + 1
}

// decode returns an entry without its name and path.
func (c *codec) decode(d decoder) client.Info {
	s := &c.shapes[d.unsigned()]
	info := client.Info{
		Owner: s.owner, Group: s.group, BlockSize: s.blockSize, Mode: s.mode, Percent: s.percent, ReadPolicy: s.policy,
		Dir: s.dir, Completed: s.completed, Cacheable: s.cacheable, MountPoint: s.mountPoint, ReadOnly: s.readOnly, Patched: s.patched,
	}
	if s.acl != 0 {
		info.ACL = c.acls[s.acl-1]
	}
	if s.defaultACL != 0 {
		info.DefaultACL = c.acls[s.defaultACL-1]
	}
	id := d.signed()
	if s.aligned {
		id *= idStep
	}
	info.ID, info.Length = c.id+id, d.signed()
	info.Modified = d.time(c.millis)
	info.Accessed, info.Changed = d.time(info.Modified.UnixMilli()), d.time(info.Modified.UnixMilli())
	if s.link {
		info.Symlink = string(d.bytes())
	}
	if s.numbered {
		info.Number, info.Revision, info.Links = info.ID+d.signed(), d.signed(), int(d.unsigned())
	}
	for len(d) > 0 {
		block := info.Block(int64(len(info.Blocks)))
		block.Locations = c.places[d.unsigned()]
		info.Blocks = append(info.Blocks, block)
	}
	return info
}

// intern returns the index of a value, which it adds if need be. It searches from the end, since neighbours are alike.
func intern[T any](all *[]T, v T, equal func(a, b T) bool) uint64 {
	for i := len(*all) - 1; i >= 0; i-- {
		if equal((*all)[i], v) {
			return uint64(i)
		}
	}
	*all = append(*all, v)
	return uint64(len(*all) - 1)
}

// appendTime appends a time, or that there is none. One number of nanoseconds would end in the year 2262.
func appendTime(b []byte, t time.Time, fromMillis int64) []byte {
	if t.IsZero() {
		return append(b, 0)
	}
	return binary.AppendVarint(binary.AppendUvarint(b, uint64(t.Nanosecond()%1e6)+1), t.UnixMilli()-fromMillis)
}

func (d *decoder) time(fromMillis int64) time.Time {
	nanos := d.unsigned()
	if nanos == 0 {
		return time.Time{}
	}
	return time.UnixMilli(fromMillis + d.signed()).Add(time.Duration(nanos - 1))
}

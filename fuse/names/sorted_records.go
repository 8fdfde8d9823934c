package names

import (
	"encoding/binary"
	"iter"
	"slices"
	"sort"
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

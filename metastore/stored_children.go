package metastore

import (
	"encoding/binary"
	"iter"
	"maps"
	"slices"

	"github.com/klauspost/compress/s2"
)

// storedChildren are children of one directory as the database has them, by name. Decoded, a million of them would take eight
// times the memory.
type storedChildren struct {
	dir   int64
	pages []childPage
	last  string // name
}

// childPage has entries: the name and the record, each behind its length.
type childPage struct {
	data []byte // packed, if size is not 0
	size int    // unpacked
}

// packFrom is how many pages of a directory are kept as they are; of larger ones the others are packed.
const packFrom = 16

// appendPage reads at most limit more children, all if limit is 0. It says how many there were.
func (c *storedChildren) appendPage(t *tree, limit int) (read int) {
	var page []byte
	for name, raw := range t.entriesIn(c.dir, c.last) {
		page = appendSized(page, name)
		page = appendSized(page, raw)
		c.last = name
		if read++; read == limit {
			break
		}
	}
	if read > 0 {
		p := childPage{data: page}
		if len(c.pages) >= packFrom {
			//lint:ignore SA1019 Its successor, MinLZ, limits a block to 8 MiB, and a page has no limit in bytes.
			p = childPage{data: s2.EncodeBetter(nil, page), size: len(page)}
		}
		p.data = slices.Clone(p.data) // without the room behind it
		c.pages = append(c.pages, p)
	}
	return read
}

// entries are the bytes of a page.
func (p childPage) entries() []byte {
	if p.size == 0 {
		return p.data
	}
	b, err := s2.Decode(make([]byte, p.size), p.data)
	if err != nil {
		panic(&Damage{What: "a page of a listing in memory", Err: err})
	}
	return b
}

func appendSized[T string | []byte](b []byte, part T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(part))), part...)
}

func cutSized(b []byte) (part, rest []byte) {
	n, size := binary.Uvarint(b)
	return b[size:][:n], b[size+int(n):]
}

// all decodes them, with changes made: an inode by name, nil for one that is gone.
func (c *storedChildren) all(changes map[string]*Inode) iter.Seq[*Inode] {
	return func(yield func(*Inode) bool) {
		changed := slices.Sorted(maps.Keys(changes))
		var last *Inode
		for _, p := range c.pages {
			page := p.entries()
			for len(page) > 0 {
				var name, raw []byte
				name, page = cutSized(page)
				raw, page = cutSized(page)
				for len(changed) > 0 && changed[0] < string(name) {
					if n := changes[changed[0]]; n != nil && !yield(n) {
						return
					}
					changed = changed[1:]
				}
				if len(changed) > 0 && changed[0] == string(name) {
					continue // it comes next
				}
				last = decodeInode(c.dir, string(name), raw, last)
				if !yield(last) {
					return
				}
			}
		}
		for _, name := range changed {
			if n := changes[name]; n != nil && !yield(n) {
				return
			}
		}
	}
}

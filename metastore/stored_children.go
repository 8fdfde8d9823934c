package metastore

import (
	"bytes"
	"encoding/binary"
	"iter"
	"maps"
	"slices"
	"syscall"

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

// StoredChildren returns up to limit children of a directory that come after a name. Unlike [Store.List], it also knows a directory
// that is deleted and kept for a record. One that is gone has no children.
func (s *Store) StoredChildren(dir int64, after string, limit int) (children []Inode, err error) {
	err = s.read(func(t *tree) error {
		for _, n := range t.page(dir, after, limit) {
			children = append(children, *n)
		}
		return nil
	})
	return children, err
}

// ImpliedXattr marks a directory that only exists for the keys below it. A bucket gets no marker for it.
const (
	ImpliedXattr = "goosefs.implied"
	ImpliedValue = "true"
)

// MadeForKeys reports whether a directory has [ImpliedXattr].
func (n *Inode) MadeForKeys() bool { return n.Xattr[ImpliedXattr] != nil }

// DescriptionXattr has the id of a version, and then its [Inode.Description]. So other commands need not know of it: it does not count
// for the next version.
const DescriptionXattr = "goosefs.object"

// DescriptionValue is the value of [DescriptionXattr] for a version.
func DescriptionValue(id int64, description []byte) []byte {
	return append([]byte(idKey(id)[1:]), description...)
}

// Description is what the S3 proxy has said of this version of a file, or of this directory; nil if nothing. The store does not read it.
func (n *Inode) Description() []byte {
	value := n.Xattr[DescriptionXattr]
	if value == nil {
		return nil
	}
	if description, own := bytes.CutPrefix(value, DescriptionValue(n.ID, nil)); own {
		return description
	}
	return nil
}

// describe is for an inode whose attributes are not shared.
func (n *Inode) describe(description []byte) {
	if n.Xattr == nil {
		n.Xattr = map[string][]byte{}
	}
	n.Xattr[DescriptionXattr] = DescriptionValue(n.ID, description)
}

// Implied says whether a directory has nothing of its own, so that the next [PutObject] below it could make it again: it has the mode
// and the attributes that it would get in its parent, and belongs to the user or to the parent's owner.
func (n *Inode) Implied(parent *Inode, user, group string) bool {
	made := Inode{Dir: true, Mode: defaultDirMode}
	made.inherit(parent)
	if parent.Mode&n.Mode&syscall.S_ISGID != 0 {
		made.Mode, group = made.Mode|syscall.S_ISGID, parent.Group
	}
	made.inheritWriteType(parent)
	own := maps.Clone(n.Xattr)
	delete(own, ImpliedXattr)
	return n.Dir && n.MountID == 0 && (n.Owner == user && n.Group == group || n.Owner == parent.Owner && n.Group == parent.Group) &&
		n.Mode == made.Mode && slices.Equal(n.ACL, made.ACL) && slices.Equal(n.DefaultACL, made.DefaultACL) && maps.EqualFunc(own, made.Xattr, bytes.Equal)
}

// Key is the name of an inode as S3 sorts it: that of a directory ends with a slash.
func (n *Inode) Key() string {
	if n.Dir {
		return n.Name + "/"
	}
	return n.Name
}

// ListByKey returns up to limit children of a directory whose [Inode.Key] is from or behind it, in the order of the keys. Its cost does not
// depend on the size of the directory. A directory that is gone has none.
func (s *Store) ListByKey(dir int64, from string, limit int) (page []*Inode, err error) {
	err = s.read(func(t *tree) error {
		// Entries are stored by name. The directory "a" is stored before "a.txt", and comes behind it: it waits on a stack.
		var waiting []*Inode
		for i := 1; i <= min(len(from), maxName); i++ {
			if name := from[:i]; name+"/" >= from {
				if n := t.child(dir, name); n != nil && n.Key() >= from {
					waiting = append(waiting, new(*n))
				}
			}
		}
		takeWaiting := func(before *Inode) {
			for last := len(waiting) - 1; last >= 0 && (before == nil || waiting[last].Key() < before.Name); last-- {
				page, waiting = append(page, waiting[last]), waiting[:last]
			}
		}
		for n := range t.children(dir, from) {
			if takeWaiting(n); len(page) >= limit {
				return nil
			}
			waiting = append(waiting, n)
		}
		takeWaiting(nil)
		return nil
	})
	return page[:min(len(page), limit)], err
}

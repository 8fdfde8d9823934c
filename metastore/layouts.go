package metastore

import (
	"bytes"
	"syscall"

	"goosefs/internal/extent"
	"goosefs/metastore/metapb"
)

// Part is a source of a patched version that is not inline.
type Part struct {
	ID, Length, BlockSize int64
	Stored                bool // the UFS has it; otherwise only workers do
}

// Piece is an extent, with its bytes if the store has them.
type Piece struct {
	extent.Extent
	Content []byte
}

// Layout says what a range of a version consists of.
type Layout struct {
	Plain  bool // the version is no list, or is none any more
	Pieces []Piece
	End    int64 // of the range that Pieces cover; it may be behind the end of the file
	Parts  []Part
	// Replacing says that a put of the file is about to be over. If it has replaced a part already, a later Layout has other parts.
	Replacing bool
}

// A Layout has so many pieces at most, and so many bytes with them.
const (
	layoutPieces = 1024
	layoutBytes  = 1 << 20
)

// Layout describes a version from an offset on. ENOENT says that the version is gone, and EIO that content in it is damaged.
func (s *Store) Layout(id, from int64) (l Layout, err error) {
	err = s.read(func(t *tree) error {
		number, known := t.patchedOf(id)
		if l.Plain = number == 0; !known {
			return errNoInode("layout", id)
		}
		if !l.Plain {
			l, err = t.layout(patchedVersion{number, id}, from)
		}
		return err
	})
	return l, err
}

// patchedOf is the number of a version's file if the version has a list, and otherwise 0.
func (t *tree) patchedOf(id int64) (number int64, known bool) {
	if n := t.inode(id); n != nil && n.Patched {
		return n.Number, true
	} else if put := t.log().putOf(id); put != nil {
		return put.Patched, true
	} else {
		return 0, n != nil || t.source(id) != nil
	}
}

func (t *tree) layout(v patchedVersion, from int64) (Layout, error) {
	all := decodeList(t.get(listKey(v.number, v.id)))
	l, size := Layout{End: 1<<63 - 1}, 0
	var shown extent.List
	verified := map[int64]bool{}
	for _, e := range all.extents.From(from) {
		if len(shown) == layoutPieces || size >= layoutBytes {
			l.End = e.Offset
			break
		}
		p := Piece{Extent: e}
		if content := t.get(contentKey(e.Source)); content != nil {
			if !verified[e.Source] && t.damaged(e.Source) {
				return Layout{}, errorf("read", "a changed file", syscall.EIO, "Bytes of this file are damaged in the master's metastore; check its disk")
			}
			verified[e.Source] = true
			p.Content = bytes.Clone(content[e.At : e.At+e.Length])
		}
		l.Pieces, shown, size = append(l.Pieces, p), append(shown, e), size+len(p.Content)
	}
	l.Parts = t.parts(all.of(shown).parts)
	for _, p := range l.Parts {
		for _, seq := range t.log().byFile[p.ID] {
			l.Replacing = l.Replacing || p.Stored && t.log().records[seq].Receipt != ""
		}
	}
	return l, nil
}

func (t *tree) parts(ids []int64) (parts []Part) {
	for _, id := range ids {
		s := t.source(id)
		parts = append(parts, Part{id, s.GetLength(), s.GetBlockSize(), s.GetStored()})
	}
	return parts
}

// Parts are those of a patched version; none if it is plain or gone.
func (s *Store) Parts(id int64) (parts []Part) {
	_ = s.read(func(t *tree) error { // a closed store has none
		parts = t.partsOf(id)
		return nil
	})
	return parts
}

func (t *tree) partsOf(id int64) []Part {
	number, _ := t.patchedOf(id)
	if number == 0 {
		return nil
	}
	var r metapb.ListRecord
	unmarshal(t.get(listKey(number, id)), &r)
	return t.parts(r.Parts)
}

// Crowded is [extent.List.Crowded] of a version.
func (s *Store) Crowded(n *Inode) (from, to int64) {
	_ = s.read(func(t *tree) error { // of a closed store nothing is
		if raw := t.get(listKey(n.Number, n.ID)); raw != nil {
			from, to = decodeList(raw).extents.Crowded()
		}
		return nil
	})
	return from, to
}

// CachedParts lists the sources of all files that only workers have.
func (s *Store) CachedParts() (parts []Part) {
	_ = s.read(func(t *tree) error { // a closed store has none
		for key, raw := range t.scan(string(rune(sources)), string(rune(sources))) {
			var r metapb.SourceRecord
			if unmarshal(raw, &r); !r.Stored && !r.Inline {
				id, _ := splitNumber(key)
				parts = append(parts, Part{ID: int64(id), Length: r.Length, BlockSize: r.BlockSize})
			}
		}
		return nil
	})
	return parts
}

// Unnamed is a version that no path leads to, and whose bytes are needed: a source, or a file that is retained.
type Unnamed struct {
	Inode        // its id, shape, persistence and version
	Path  string // for messages
	Of    int64  // the number of the file that it belongs to
	// Mount and Name say where the UFS has it, if it is Persisted. Moving says that this is changing right now.
	Mount  Mount
	Name   string
	Moving bool
}

// Unnamed describes such a version, and says whether id is one.
func (s *Store) Unnamed(id int64) (u Unnamed, is bool) {
	_ = s.read(func(t *tree) error { // a closed store has none
		u, is = t.unnamed(id)
		return nil
	})
	return u, is
}

func (t *tree) unnamed(id int64) (u Unnamed, is bool) {
	if n := t.inode(id); n != nil && n.ParentID == openID {
		f := fileOfRetained(n)
		r := t.resolve(f.Path)
		u = Unnamed{Inode: f.Inode, Of: f.FileNumber(), Path: f.Path, Mount: r.Mount, Name: relative(f.Path, max(r.Mount.Path, "/"))}
		if n.Persistence == Persisted {
			t.placeOf(&u)
		}
		return u, true
	}
	source := t.source(id)
	if source == nil {
		return u, false
	}
	u.Of, u.Inode = source.Number, Inode{ID: id, Length: source.Length, BlockSize: source.BlockSize, Completed: true}
	if u.Path = "a removed file"; source.Stored && t.placeOf(&u) {
		u.Persistence = Persisted
	}
	if names := t.namesOf(source.Number); len(names) > 0 {
		u.Path = names[0].path
	}
	return u, true
}

// placeOf finds the object of a version by the first record that is going to move, replace or remove it.
func (t *tree) placeOf(u *Unnamed) bool {
	for _, seq := range t.log().byFile[u.ID] {
		r := t.log().records[seq]
		name, object := r.Name, r.Over
		if r.Source.File == u.ID {
			name, object = r.From, r.Source
		}
		if object.File == u.ID {
			at := t.log().of(r.Mount).locateBefore(name, seq)
			u.Mount, u.Name, u.Version = t.s.mu.mounts.byID(r.Mount), at.name, object.Version
			u.Moving = at.moving != 0 || r.Claimed() && r.File == u.ID
			return true
		}
	}
	return false
}

// Cached says whether lists take bytes from a version, and count on the workers to keep it.
func (s *Store) Cached(id int64) (cached bool) {
	_ = s.read(func(t *tree) error { // a closed store has none
		source := t.source(id)
		cached = source != nil && !source.Stored
		return nil
	})
	return cached
}

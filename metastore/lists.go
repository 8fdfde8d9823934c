package metastore

import (
	"bytes"
	"slices"
	"syscall"

	"goosefs/internal/extent"
	"goosefs/metastore/metapb"
)

// A patched version has a list of extents until it is persisted, or until neither an inode nor a put needs it. A source is kept while a
// list of its file takes bytes from it. It is in one of three places:
//
//	inline   here, as content
//	cached   on workers, which do not evict it
//	stored   in the UFS: it is the version that the file's next put replaces, see [namespace.placeOf]
//
// When a put is over, the later versions take from its object what they have in common with it, see [editor.rebaseOn].

// patchedVersion names a list.
type patchedVersion struct{ number, id int64 }

// list is what a version consists of.
type list struct {
	extents extent.List
	parts   []int64 // the sources that are not inline
}

// of is a list of other extents, whose sources are inline unless this list says otherwise.
func (l list) of(extents extent.List) list {
	next := list{extents: extents}
	used := extents.Sources()
	for _, id := range l.parts {
		if _, found := slices.BinarySearch(used, id); found {
			next.parts = append(next.parts, id)
		}
	}
	slices.Sort(next.parts)
	next.parts = slices.Compact(next.parts)
	return next
}

func (l list) uses(source int64) bool {
	return slices.ContainsFunc(l.extents, func(e extent.Extent) bool { return e.Source == source })
}

func decodeList(raw []byte) list {
	var r metapb.ListRecord
	unmarshal(raw, &r)
	extents, err := extent.Decode(r.Extents)
	if err != nil {
		panic(&Damage{What: "a patched version", Err: err})
	}
	return list{extents, r.Parts}
}

// listTable holds the lists of patched versions, and their sources.
type listTable struct{ *records }

func (t *records) lists() listTable { return listTable{t} }

// of is what a version consists of, also if it is plain.
func (t listTable) of(n *Inode) list {
	if n.Patched {
		return decodeList(t.get(listKey(n.Number, n.ID)))
	}
	l := list{extents: extent.Whole(n.ID, n.Length)}
	if t.get(contentKey(n.ID)) == nil {
		l.parts = []int64{n.ID}
	}
	return l
}

// versionsOf finds all lists of a file, by the ids of their versions.
func (t listTable) versionsOf(number int64) (ids []int64) {
	prefix := numberKey(lists, uint64(number), "")
	for key := range t.scan(prefix, prefix) {
		id, _ := splitNumber(key[len(prefix)-1:])
		ids = append(ids, int64(id))
	}
	return ids
}

func (t listTable) set(v patchedVersion, l list) {
	t.put(listKey(v.number, v.id), marshal(&metapb.ListRecord{Parts: l.parts, Extents: l.extents.Encode(), Number: v.number}))
}

func (t listTable) source(id int64) *metapb.SourceRecord {
	if !t.numbering() {
		return nil
	}
	raw := t.get(sourceKey(id))
	if raw == nil {
		return nil
	}
	var r metapb.SourceRecord
	unmarshal(raw, &r)
	return &r
}

// setSource writes the record of a source; nil removes it.
func (t listTable) setSource(id int64, s *metapb.SourceRecord) {
	if old := t.source(id); old.GetInline() {
		t.db.state.patchBytes -= old.Length
	}
	if s == nil {
		t.put(sourceKey(id), nil)
		return
	}
	if t.put(sourceKey(id), marshal(s)); s.Inline {
		t.db.state.patchBytes += s.Length
	}
}

func (t listTable) anyStored(l extent.List) bool {
	return slices.ContainsFunc(l.Sources(), func(id int64) bool { return t.source(id).GetStored() })
}

func (t listTable) parts(ids []int64) (parts []Part) {
	for _, id := range ids {
		s := t.source(id)
		parts = append(parts, Part{id, s.GetLength(), s.GetBlockSize(), s.GetStored()})
	}
	return parts
}

// uncached reports whether one of some parts is not in the cache.
func (t listTable) uncached(parts []UploadedPart) bool {
	return slices.ContainsFunc(parts, func(p UploadedPart) bool { return t.source(p.ID) == nil })
}

// takesStored says whether a version has bytes of which only the UFS is sure to have a copy.
func (t listTable) takesStored(v patched) bool {
	for _, id := range v.list.parts {
		if s := t.source(id); s != nil && s.Stored || s == nil && id == v.inode.ID && v.inode.Persistence == Persisted {
			return true
		}
	}
	return false
}

// dropUnneededList removes a list that neither an inode nor a put needs any more.
func (t *editor) dropUnneededList(v patchedVersion) {
	raw := t.get(listKey(v.number, v.id))
	if n := t.inode(v.id); raw == nil || n != nil && n.Patched || t.log().putOf(v.id) != nil {
		return
	}
	unused := decodeList(raw).extents.Sources()
	t.put(listKey(v.number, v.id), nil)
	t.dropUnusedSources(v.number, unused)
}

// dropUnusedSources frees those of some sources that no list of their file has.
func (t *editor) dropUnusedSources(number int64, unused []int64) {
	for _, id := range slices.Backward(t.lists().versionsOf(number)) { // the newest has most of them
		if len(unused) == 0 {
			return
		}
		used := decodeList(t.get(listKey(number, id))).extents.Sources()
		unused = slices.DeleteFunc(unused, func(source int64) bool {
			_, found := slices.BinarySearch(used, source)
			return found
		})
	}
	for _, id := range unused {
		length := t.lists().source(id).GetLength()
		t.lists().setSource(id, nil)
		t.dropContent(&Inode{ID: id, Length: length})
		t.reaped = append(t.reaped, id)
	}
}

// rebaseOn has later versions take their bytes from the object that a put has just made. That has replaced the one they took them from.
func (t *editor) rebaseOn(put *Record) {
	number, arrived := put.Patched, extent.Whole(put.File, put.Length)
	if number != 0 {
		arrived = decodeList(t.get(listKey(number, put.File))).extents
	} else {
		number = t.lists().source(put.File).GetNumber()
	}
	if number == 0 || t.inode(put.File) != nil || put.Length <= OwnBytes && !t.lists().anyStored(arrived) {
		return
	}
	heirs, used := t.heirsOf(put.File, number), false
	var before []int64
	for _, id := range t.lists().versionsOf(number) {
		l := decodeList(t.get(listKey(number, id)))
		switch {
		case slices.Contains(heirs, id):
			before = append(before, l.extents.Sources()...)
			l.parts = append(l.parts, put.File)
			l = l.of(l.extents.Rebased(arrived, put.File))
			t.lists().set(patchedVersion{number, id}, l)
			used = used || l.uses(put.File)
		case l.uses(put.File):
			return // of a plain version, which then stays in the cache: no record of that list says where the object is
		}
	}
	if used {
		t.lists().setSource(put.File, &metapb.SourceRecord{Number: number, Length: put.Length, BlockSize: put.BlockSize, Stored: true})
	}
	slices.Sort(before)
	t.dropUnusedSources(number, slices.Compact(before))
}

// heirsOf finds the later versions of a file for which records lead to the object of a version.
func (t *namespace) heirsOf(version, number int64) (heirs []int64) {
	for next := []int64{version}; len(next) > 0; next = next[1:] {
		for _, seq := range t.log().byFile[next[0]] {
			r := t.log().records[seq]
			if r.Over.File != next[0] && r.Source.File != next[0] {
				continue
			}
			if n := t.retained(number); n != nil && !slices.Contains(heirs, n.ID) {
				heirs = append(heirs, n.ID)
			}
			if r.Patched == number && !slices.Contains(next[1:], r.File) && r.File != next[0] {
				heirs, next = append(heirs, r.File), append(next, r.File)
			}
		}
	}
	return heirs
}

// passOnSource has the records behind a put that is dropped lead to the source that the put would have replaced.
func (t *editor) passOnSource(put *Record) {
	if put.Kind != Put || !t.lists().source(put.Over.File).GetStored() {
		return
	}
	for _, seq := range slices.Clone(t.log().byFile[put.File].after(put.Seq)) {
		if later := *t.log().records[seq]; later.Over.File == put.File && later.File != put.File {
			later.Over.File = put.Over.File
			t.setRecord(&later)
		}
	}
}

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
func (t *namespace) patchedOf(id int64) (number int64, known bool) {
	if n := t.inode(id); n != nil && n.Patched {
		return n.Number, true
	} else if put := t.log().putOf(id); put != nil {
		return put.Patched, true
	} else {
		return 0, n != nil || t.lists().source(id) != nil
	}
}

func (t *namespace) layout(v patchedVersion, from int64) (Layout, error) {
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
			if !verified[e.Source] && t.contents().damaged(e.Source) {
				return Layout{}, errorf("read", "a changed file", syscall.EIO, "Bytes of this file are damaged in the master's metastore; check its disk")
			}
			verified[e.Source] = true
			p.Content = bytes.Clone(content[e.At : e.At+e.Length])
		}
		l.Pieces, shown, size = append(l.Pieces, p), append(shown, e), size+len(p.Content)
	}
	l.Parts = t.lists().parts(all.of(shown).parts)
	for _, p := range l.Parts {
		for _, seq := range t.log().byFile[p.ID] {
			l.Replacing = l.Replacing || p.Stored && t.log().records[seq].Receipt != ""
		}
	}
	return l, nil
}

// Parts are those of a patched version; none if it is plain or gone.
func (s *Store) Parts(id int64) (parts []Part) {
	s.peek(func(t *tree) {
		parts = t.partsOf(id)
	})
	return parts
}

func (t *namespace) partsOf(id int64) []Part {
	number, _ := t.patchedOf(id)
	if number == 0 {
		return nil
	}
	var r metapb.ListRecord
	unmarshal(t.get(listKey(number, id)), &r)
	return t.lists().parts(r.Parts)
}

// Crowded is [extent.List.Crowded] of a version.
func (s *Store) Crowded(n *Inode) (from, to int64) {
	s.peek(func(t *tree) {
		if raw := t.get(listKey(n.Number, n.ID)); raw != nil {
			from, to = decodeList(raw).extents.Crowded()
		}
	})
	return from, to
}

// CachedParts lists the sources of all files that only workers have.
func (s *Store) CachedParts() (parts []Part) {
	s.peek(func(t *tree) {
		for key, raw := range t.scan(string(rune(sources)), string(rune(sources))) {
			var r metapb.SourceRecord
			if unmarshal(raw, &r); !r.Stored && !r.Inline {
				id, _ := splitNumber(key)
				parts = append(parts, Part{ID: int64(id), Length: r.Length, BlockSize: r.BlockSize})
			}
		}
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
	s.peek(func(t *tree) {
		u, is = t.unnamed(id)
	})
	return u, is
}

func (t *namespace) unnamed(id int64) (u Unnamed, is bool) {
	if n := t.inode(id); n != nil && n.ParentID == openID {
		f := fileOfRetained(n)
		r := t.resolve(f.Path)
		u = Unnamed{Inode: f.Inode, Of: f.FileNumber(), Path: f.Path, Mount: r.Mount, Name: relative(f.Path, max(r.Mount.Path, "/"))}
		if n.Persistence == Persisted {
			t.placeOf(&u)
		}
		return u, true
	}
	source := t.lists().source(id)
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
func (t *namespace) placeOf(u *Unnamed) bool {
	for _, seq := range t.log().byFile[u.ID] {
		r := t.log().records[seq]
		name, object := r.Name, r.Over
		if r.Source.File == u.ID {
			name, object = r.From, r.Source
		}
		if object.File == u.ID {
			at := t.log().of(r.Mount).locateBefore(name, seq)
			u.Mount, u.Name, u.Version = t.s.mounts.byID(r.Mount), at.name, object.Version
			u.Moving = at.moving != 0 || r.Claimed() && r.File == u.ID
			return true
		}
	}
	return false
}

// Cached says whether lists take bytes from a version, and count on the workers to keep it.
func (s *Store) Cached(id int64) (cached bool) {
	s.peek(func(t *tree) {
		source := t.lists().source(id)
		cached = source != nil && !source.Stored
	})
	return cached
}

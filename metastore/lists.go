package metastore

import (
	"slices"

	"goosefs/internal/extent"
	"goosefs/metastore/metapb"
)

// A patched version has a list of extents until it is persisted, or until neither an inode nor a put needs it. A source is kept while a
// list of its file takes bytes from it. It is in one of three places:
//
//	inline   here, as content
//	cached   on workers, which do not evict it
//	stored   in the UFS: it is the version that the file's next put replaces, see [tree.placeOf]
//
// When a put is over, the later versions take from its object what they have in common with it, see [tree.rebaseOn].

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

// listOf is what a version consists of, also if it is plain.
func (t *tree) listOf(n *Inode) list {
	if n.Patched {
		return decodeList(t.get(listKey(n.Number, n.ID)))
	}
	l := list{extents: extent.Whole(n.ID, n.Length)}
	if t.get(contentKey(n.ID)) == nil {
		l.parts = []int64{n.ID}
	}
	return l
}

// listsOf finds all lists of a file, by the ids of their versions.
func (t *tree) listsOf(number int64) (ids []int64) {
	prefix := numberKey(lists, uint64(number), "")
	for key := range t.scan(prefix, prefix) {
		id, _ := splitNumber(key[len(prefix)-1:])
		ids = append(ids, int64(id))
	}
	return ids
}

func (t *tree) setList(v patchedVersion, l list) {
	t.put(listKey(v.number, v.id), marshal(&metapb.ListRecord{Parts: l.parts, Extents: l.extents.Encode(), Number: v.number}))
}

func (t *tree) source(id int64) *metapb.SourceRecord {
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
func (t *tree) setSource(id int64, s *metapb.SourceRecord) {
	if old := t.source(id); old.GetInline() {
		t.s.mu.state.patchBytes -= old.Length
	}
	if s == nil {
		t.put(sourceKey(id), nil)
		return
	}
	if t.put(sourceKey(id), marshal(s)); s.Inline {
		t.s.mu.state.patchBytes += s.Length
	}
}

// dropUnneededList removes a list that neither an inode nor a put needs any more.
func (t *tree) dropUnneededList(v patchedVersion) {
	raw := t.get(listKey(v.number, v.id))
	if n := t.inode(v.id); raw == nil || n != nil && n.Patched || t.log().putOf(v.id) != nil {
		return
	}
	unused := decodeList(raw).extents.Sources()
	t.put(listKey(v.number, v.id), nil)
	t.dropUnusedSources(v.number, unused)
}

// dropUnusedSources frees those of some sources that no list of their file has.
func (t *tree) dropUnusedSources(number int64, unused []int64) {
	for _, id := range slices.Backward(t.listsOf(number)) { // the newest has most of them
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
		length := t.source(id).GetLength()
		t.setSource(id, nil)
		t.dropContent(&Inode{ID: id, Length: length})
		t.reaped = append(t.reaped, id)
	}
}

// rebaseOn has later versions take their bytes from the object that a put has just made. That has replaced the one they took them from.
func (t *tree) rebaseOn(put *Record) {
	number, arrived := put.Patched, extent.Whole(put.File, put.Length)
	if number != 0 {
		arrived = decodeList(t.get(listKey(number, put.File))).extents
	} else {
		number = t.source(put.File).GetNumber()
	}
	if number == 0 || t.inode(put.File) != nil || put.Length <= OwnBytes && !t.anyStored(arrived) {
		return
	}
	heirs, used := t.heirsOf(put.File, number), false
	var before []int64
	for _, id := range t.listsOf(number) {
		l := decodeList(t.get(listKey(number, id)))
		switch {
		case slices.Contains(heirs, id):
			before = append(before, l.extents.Sources()...)
			l.parts = append(l.parts, put.File)
			l = l.of(l.extents.Rebased(arrived, put.File))
			t.setList(patchedVersion{number, id}, l)
			used = used || l.uses(put.File)
		case l.uses(put.File):
			return // of a plain version, which then stays in the cache: no record of that list says where the object is
		}
	}
	if used {
		t.setSource(put.File, &metapb.SourceRecord{Number: number, Length: put.Length, BlockSize: put.BlockSize, Stored: true})
	}
	slices.Sort(before)
	t.dropUnusedSources(number, slices.Compact(before))
}

func (t *tree) anyStored(l extent.List) bool {
	return slices.ContainsFunc(l.Sources(), func(id int64) bool { return t.source(id).GetStored() })
}

// heirsOf finds the later versions of a file for which records lead to the object of a version.
func (t *tree) heirsOf(version, number int64) (heirs []int64) {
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
func (t *tree) passOnSource(put *Record) {
	if put.Kind != Put || !t.source(put.Over.File).GetStored() {
		return
	}
	for _, seq := range slices.Clone(t.log().byFile[put.File].after(put.Seq)) {
		if later := *t.log().records[seq]; later.Over.File == put.File && later.File != put.File {
			later.Over.File = put.Over.File
			t.setRecord(&later)
		}
	}
}

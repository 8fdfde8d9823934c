package diff

import (
	"cmp"
	"slices"

	"goosefs/ufs"
)

// Folder is a directory of a flat listing. State is for the caller.
type Folder[S any] struct {
	Rel        string // the path below the top
	Depth      int
	Own, Below int // entries so far: in it, and in its subdirectories
	State      S

	entries []ufs.Info // of the present page
}

// Part is the entries of one folder in one page of a flat listing.
type Part[S any] struct {
	Folder *Folder[S]
	Page   ufs.ListPage
}

// Tree groups a flat listing by directory. Directories come one within the other, so it keeps only those that the listing is in.
// The zero value is before the first page.
type Tree[S any] struct {
	open []*Folder[S] // from the top on
}

// Open returns the folders that the listing is in, from the top on.
func (t *Tree[S]) Open() []*Folder[S] { return t.open }

// Add takes the next page, and returns its parts. Each comes after that of its parent: they are sorted by depth.
func (t *Tree[S]) Add(page ufs.ListPage) (parts []Part[S]) {
	if t.open == nil {
		t.open = []*Folder[S]{{}}
	}
	take := func(f *Folder[S], last bool) {
		if last || len(f.entries) > 0 {
			parts, f.entries = append(parts, Part[S]{f, ufs.ListPage{Entries: f.entries, Last: last}}), nil
		}
	}
	leave := func(depth int) {
		for _, f := range t.open[depth:] {
			take(f, true)
		}
		t.open = t.open[:depth]
	}
	for _, info := range page.Entries {
		rel, depth := info.Name, len(t.open)-1
		for depth > 0 && t.open[depth].Rel != ufs.Parent(rel) {
			depth--
		}
		leave(depth + 1)
		for _, above := range t.open[:depth] {
			above.Below++
		}
		parent := t.open[depth]
		info.Name = ufs.Base(rel)
		parent.entries, parent.Own = append(parent.entries, info), parent.Own+1
		if info.Dir && info.Omitted == nil {
			t.open = append(t.open, &Folder[S]{Rel: rel, Depth: depth + 1})
		}
	}
	if page.Last {
		leave(0)
	}
	for _, f := range t.open {
		take(f, false)
	}
	slices.SortStableFunc(parts, func(a, b Part[S]) int { return cmp.Compare(a.Folder.Depth, b.Folder.Depth) })
	return parts
}

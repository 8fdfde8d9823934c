package metastore

import (
	"slices"
	"testing"
)

func TestNameless(t *testing.T) {
	n := newNightly(t)
	file := func(p string) int64 { return n.do(CreateFile{Path: p, Recursive: true}).Inode.ID }
	kept, removed, below := file("/a/kept"), file("/a/removed"), file("/b/c/below")
	n.do(Delete{Path: "/a/removed"})
	n.do(Delete{Path: "/b", Recursive: true})
	want := []int64{removed, below, idOf(1 << 30)}
	if got := n.Nameless(append([]int64{RootID, kept}, want...)); !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

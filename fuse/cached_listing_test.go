package fuse

import (
	"testing"
	"time"

	"goosefs/test/wait"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// The kernel believes a name for all of its time. An open must not ask the masters in the second half of that.
func TestListingServesOpensAsLongAsTheKernel(t *testing.T) {
	tree := newMemTree()
	tree.put("/d/f", []byte("x"))
	_, m := mounted(t, tree, Options{Root: "/d"})
	wait.Until(t, "changes are heard", func() bool { return m.Stats().Watched })
	root := m.root()
	root.cacheListing()
	var out gofuse.EntryOut
	if errno := root.lookup(t.Context(), "f", &out); errno != 0 {
		t.Fatal(errno)
	}
	for _, test := range []struct {
		age   time.Duration
		stats int
	}{{defaultLifetime * 3 / 4, 0}, {defaultLifetime, 1}} {
		root.m.answers.drop(out.NodeId)
		root.lastListing().learned = time.Now().Add(-test.age)
		before := tree.count("stat")
		if _, err := (node{root.m, out.NodeId}).verified(t.Context()); err != nil || tree.count("stat")-before != test.stats {
			t.Errorf("after %s: %d stats, %v", test.age, tree.count("stat")-before, err)
		}
	}
}

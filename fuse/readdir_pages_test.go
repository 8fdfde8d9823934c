package fuse

import (
	"fmt"
	"os"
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

// The kernel's buffer may have room for many pages of a source. The names that have come do not wait for it to fill.
func TestNamesAreShownAsTheyCome(t *testing.T) {
	tree := newMemTree()
	for _, name := range []string{"a", "b", "c"} {
		tree.put("/d/"+name, nil)
	}
	dir, _ := mounted(t, tree, Options{Root: "/d"})
	nextPage := make(chan struct{})
	tree.mu.Lock()
	tree.held["entry /d 2"], tree.entered = nextPage, make(chan string, 10)
	tree.mu.Unlock()
	f, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	first, err := f.Readdirnames(2)
	close(nextPage)
	rest, restErr := f.Readdirnames(-1)
	if got := fmt.Sprint(first, rest); got != "[a b] [c]" || err != nil || restErr != nil {
		t.Errorf("%s, %v, %v", got, err, restErr)
	}
}

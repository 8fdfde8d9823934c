package fuse

import (
	"fmt"
	"testing"
	"time"

	"goosefs/test/wait"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// Directories of any size are known in the end, and what listing them costs stays a small part of what was asked for.
func TestAutoListIsCheap(t *testing.T) {
	for _, entries := range []int{1, 1000, 100_000, 10_000_000} {
		var s autoList
		asked, read := 0, 0
		for known := false; !known; {
			asked++
			if most := s.missed(0); most > 0 {
				known = most >= entries
				read += min(most, entries)
				s.ended(known)
			}
			if read > 2*autoListEntries*asked || asked > max(autoListAfter, 2*entries/autoListEntries) {
				t.Fatalf("%d entries: %d were read for %d names", entries, read, asked)
			}
		}
		if s != (autoList{}) {
			t.Errorf("%d entries: %+v", entries, s)
		}
	}
	s := autoList{}
	for range autoListAfter - 1 {
		s.missed(0)
	}
	if s.missed(0) == 0 || s.missed(0) != 0 {
		t.Error("two list a directory at once")
	}
}

func TestOldListingIsRenewedSoon(t *testing.T) {
	for had, want := range map[int]int{1: 2, 100: 2, 500: 8, 100_000: autoListAfter} {
		var s autoList
		asked, most := 0, 0
		for ; most == 0; asked++ {
			most = s.missed(had)
		}
		if asked != want || asked < autoListAfter && most < had {
			t.Errorf("%d entries: %d are listed after %d names, want all after %d", had, most, asked, want)
		}
	}
}

func TestEpochOverManyDirectoriesListsThem(t *testing.T) {
	const dirs = 10_000
	var lists lockedMap[uint64, autoList]
	listed := 0
	for i := range dirs * autoListAfter {
		lists.changeBounded(uint64(i%dirs), autoListsMax, func(s *autoList) { listed += min(1, s.missed(0)) })
	}
	if listed != dirs {
		t.Errorf("%d of %d directories are listed", listed, dirs)
	}
}

// The kernel believes a name for all of its time. An open must not ask the masters in the second half of that.
func TestListingServesOpensAsLongAsTheKernel(t *testing.T) {
	tree := newMemTree()
	tree.put("/d/f", []byte("x"))
	_, m := mounted(t, tree, Options{Root: "/d"})
	wait.Until(t, "changes are heard", func() bool { return m.Stats().Watched })
	root := m.root()
	root.listNames(10)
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

// Whose names were asked for one by one, and forgotten, is asked for again without a question to the tree.
func TestNamesAskedOneByOne(t *testing.T) {
	const files = 3 * autoListAfter
	tree := newMemTree()
	for i := range files {
		tree.put(fmt.Sprintf("/d/%02d", i), []byte("x"))
	}
	_, m := mounted(t, tree, Options{Root: "/d"})
	wait.Until(t, "changes are heard", func() bool { return m.Stats().Watched })
	lookup := func(i int) int64 {
		t.Helper()
		var out gofuse.EntryOut
		if errno := m.root().lookup(t.Context(), fmt.Sprintf("%02d", i), &out); errno != 0 {
			t.Fatal(errno)
		}
		return int64(out.Size)
	}
	for i := range autoListAfter {
		lookup(i)
	}
	wait.Until(t, "the directory was listed", func() bool { return m.root().cachedListing() != nil })
	stats := tree.count("stat")
	for i := range files {
		lookup(i)
	}
	if n := tree.count("stat") - stats; n != 0 || tree.count("list") != 1 {
		t.Errorf("%d stats and %d lists", n, tree.count("list"))
	}
	tree.put("/d/40", []byte("changed"))
	tree.push("/d/40")
	if got := lookup(40); got != 7 {
		t.Errorf("after a push: %d bytes", got)
	}
}

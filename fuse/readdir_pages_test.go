package fuse

import (
	"fmt"
	"os"
	"testing"
)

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

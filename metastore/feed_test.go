package metastore

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"goosefs/test/stored"
)

func openWithFeed(t *testing.T, dir string, kept int) *Store {
	s, err := Open(dir, Options{FlushInterval: time.Hour, ChangesKept: kept})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// shownTree has the length of each complete file, and -1 for each directory.
type shownTree map[string]int64

func (tree shownTree) put(p string, dir bool, length int64) {
	if tree[p] = length; dir {
		tree[p] = -1
	}
}

func (tree shownTree) read(s *Store, id int64, dir string) shownTree {
	children, _ := s.List(id, "", 0)
	for _, n := range children {
		if n.Completed {
			tree.put(ChildPath(dir, n.Name), n.Dir, n.Length)
		}
		if n.Dir {
			tree.read(s, n.ID, ChildPath(dir, n.Name))
		}
	}
	return tree
}

// replay reports whether the change was possible.
func (tree shownTree) replay(c Change) bool {
	p := c.Entry.Path()
	_, had := tree[p]
	switch c.Kind {
	case Removed:
		maps.DeleteFunc(tree, func(q string, _ int64) bool { return inside(q, p) })
		return had
	case Renamed:
		from := c.From.Path()
		_, had = tree[from]
		for q, length := range maps.Clone(tree) {
			if inside(q, from) {
				delete(tree, q)
				tree[p+strings.TrimPrefix(q, from)] = length
			}
		}
		return had
	}
	tree.put(p, c.Dir, c.Length)
	return had == (c.Kind != Created)
}

func TestFeedReplaysRandomCommands(t *testing.T) {
	kinds := map[ChangeKind]bool{}
	for seed := range uint64(8) {
		s := openWithFeed(t, t.TempDir(), 50)
		c := commands{pick: rand.New(rand.NewPCG(seed, 53)).IntN, store: s, anonymous: true}
		applyNext(s, AddMount{Header: c.header(), Path: "/", UFS: "mem://root"})
		replayed, at := shownTree{}, s.FeedEnd()
		for i := range 400 {
			c.logged = i > 30
			cmd := c.next()
			applyNext(s, cmd)
			for full := true; full; {
				changes, next, more, err := s.Changes(at, 2)
				if at, full = next, more == nil; err != nil {
					t.Fatal(err)
				}
				for _, change := range changes {
					if kinds[change.Kind] = true; !replayed.replay(change) {
						t.Fatalf("seed %d: %T%+v: change %d of %s is not possible", seed, cmd, cmd, change.Kind, change.Entry.Path())
					}
				}
			}
			if want := (shownTree{}).read(s, RootID, "/"); !maps.Equal(replayed, want) {
				t.Fatalf("seed %d: after %T%+v the feed gives %v, want %v", seed, cmd, cmd, replayed, want)
			}
		}
	}
	if len(kinds) != int(AttributesChanged) {
		t.Errorf("only these kinds came: %v", kinds)
	}
}

func TestFeedKeepsTheLatest(t *testing.T) {
	dir := t.TempDir()
	s := openWithFeed(t, dir, 3)
	var positions []Position
	for i := range 4 {
		positions = append(positions, s.FeedEnd())
		applyNext(s, CreateDirectory{Path: fmt.Sprint("/d/", i), Recursive: true})
	}
	want := func(at Position, n int, wantErr error) []Change {
		t.Helper()
		changes, _, _, err := s.Changes(at, 10)
		if len(changes) != n || err != wantErr {
			t.Fatalf("after %v: %d changes, %v; want %d, %v", at, len(changes), err, n, wantErr)
		}
		return changes
	}
	want(positions[0], 0, ErrChangesDropped)
	want(Position{Command: 9}, 0, ErrNoSuchPosition)
	before := want(positions[1], 3, nil)
	s.Close()
	want(positions[1], 0, os.ErrClosed)
	saved, _ := os.ReadFile(s.feed.file)
	s = openWithFeed(t, dir, 3)
	if after := want(positions[1], 3, nil); !reflect.DeepEqual(before, after) {
		t.Errorf("a restart makes %+v of %+v", after, before)
	}
	for _, damaged := range []bool{true, false} {
		file := bytes.ReplaceAll(saved, []byte("/d"), []byte("/e"))
		if !damaged { // but of an earlier state
			file = saved
			applyNext(s, CreateDirectory{Path: "/later"})
		}
		s.Close()
		if err := os.WriteFile(s.feed.file, file, 0o600); err != nil {
			t.Fatal(err)
		}
		s = openWithFeed(t, dir, 3)
		want(positions[1], 0, ErrChangesDropped)
		want(s.FeedEnd(), 0, nil)
	}
}

func TestKeysOfTheSavedFeed(t *testing.T) {
	stored.CheckKeys[savedFeed](t, "testdata/feed_keys.txt", "")
}

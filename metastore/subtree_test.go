package metastore

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"testing"
)

func flattened(t *testing.T, s *Store, path string) (all []Inode) {
	t.Helper()
	tree, err := s.Subtree(path)
	if err != nil {
		t.Fatal(err)
	}
	if tree.Inode != nil {
		all = append(all, *tree.Inode)
	}
	for i := 0; i < len(all); i++ {
		known := int64(0)
		for n := range tree.Children(all[i].ID) {
			all, known = append(all, *n), known+1
		}
		if n := all[i]; n.Dir && (i == 0 || n.MountID == 0) && known != n.Children {
			t.Fatalf("%q has %d children, and the subtree %d", n.Name, n.Children, known)
		}
	}
	return all
}

// Whatever is applied between pages, a subtree is of the state in the end.
func TestSubtreeAmongRandomCommands(t *testing.T) {
	t.Parallel()
	for seed := range uint64(5) {
		random := rand.New(rand.NewPCG(seed, 1))
		s := open(t, t.TempDir())
		c := commands{pick: random.IntN, store: s}
		index := uint64(0)
		step := func() {
			index++
			s.Apply(index, [][]byte{encode(c.next())})
		}
		for range 100 {
			step()
		}
		image := imageOf(t, s)
		for range 100 {
			path, pauses := []string{"/", "/", "/a", "/b", "/a/b"}[random.IntN(5)], 0
			s.options.listPage = 1
			s.options.between = func() {
				if pauses++; pauses > 12 {
					return
				}
				for range random.IntN(4) {
					step()
				}
				if random.IntN(200) == 0 {
					if err := s.Restore(bytes.NewReader(image)); err != nil {
						t.Fatal(err)
					}
				}
			}
			got := flattened(t, s, path)
			s.options.between = func() {}
			if want := flattened(t, s, path); !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d: %s was read as\n%+v\nand is\n%+v", seed, path, got, want)
			}
		}
		if len(s.mu.watches) > 0 {
			t.Errorf("%d directories are still watched", len(s.mu.watches))
		}
	}
}

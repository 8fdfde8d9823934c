package queue

import (
	"slices"
	"testing"
	"time"

	"goosefs/internal/wire/clusterpb"
)

func TestTreeIsAskedForBehindItsLateChanges(t *testing.T) {
	for what, test := range map[string]struct {
		changes int
		inner   *tree
		want    []string
	}{
		"all fit into the list":     {changes: listChanges, want: []string{"/a"}},
		"some stay behind":          {changes: listChanges + 1},
		"they are in a tree within": {changes: listChanges + 1, inner: &tree{state: held, confirmed: true}, want: []string{"/a", "/a/b"}},
	} {
		q := &Queue{trees: map[string]*tree{"/a": {state: asked}}}
		if test.inner != nil {
			q.trees["/a/b"] = test.inner
		}
		for i := range uint64(test.changes) {
			q.pending = append(q.pending, &entry{Change: &Change{Sequence: i + 1, At: &clusterpb.Place{Path: "/a/b/f"}}})
		}
		if list, _ := q.nextListLocked(time.Now()); len(list.GetChanges()) != listChanges || !slices.Equal(list.GetTrees(), test.want) {
			t.Errorf("%s: %d changes, and the trees %q", what, len(list.GetChanges()), list.GetTrees())
		}
	}
}

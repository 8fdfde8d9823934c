package azstore

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"goosefs/ufs/object/store"

	"pgregory.net/rapid"
)

// Wherever pages end, the folders of a flat namespace come in the order of their keys, and each key comes once.
func TestFoldersAreListedByKey(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		blobs := rapid.MapOf(rapid.StringMatching(`[ab][a.-]{0,2}(/x)?`), rapid.Bool()).Draw(t, "whether each blob is a folder")
		flat, want := rapid.Bool().Draw(t, "flat"), map[string]bool{}
		var listed []entry // as by Azure; a common prefix has no name
		for _, name := range slices.Sorted(maps.Keys(blobs)) {
			e := entry{Object: store.Object{Key: name}, name: name}
			if dir, _, below := strings.Cut(name, "/"); below && !flat {
				e = entry{Object: store.Object{Key: dir + "/"}}
			} else if blobs[name] {
				e.Key += "/"
			}
			listed, want[e.Key] = append(listed, e), true
		}
		var got []string
		var held []store.Object
		for more := true; more; {
			n := rapid.IntRange(0, len(listed)).Draw(t, "entries of a page")
			var page blobPage
			for _, e := range listed[:n] {
				if e.name == "" {
					page.prefixes = append(page.prefixes, e.Object)
				} else {
					page.blobs = append(page.blobs, e)
				}
			}
			if listed, more = listed[n:], n < len(listed); more {
				page.marker = "next"
			}
			var objects []store.Object
			objects, held = arrange(nil, page, held, flat)
			for _, o := range objects {
				got = append(got, o.Key)
			}
		}
		if !slices.Equal(got, slices.Sorted(maps.Keys(want))) {
			t.Fatalf("listed %q", got)
		}
	})
}

// A blob that may have been forgotten is not taken for one without attributes.
func TestForgottenBlobsAreNotKnown(t *testing.T) {
	s, began := &Store{}, time.Now()
	s.listed.add(began, store.Object{Key: "f", Metadata: map[string]string{"Mode": "33188"}}, store.Object{Key: "plain"})
	for generation := range 3 {
		f, known := s.Listed("f", began)
		if _, plain := s.Listed("plain", began); known != (generation < 2) || plain != known || known && f.Metadata == nil {
			t.Errorf("in generation %d: %+v, known %t and %t", generation, f, known, plain)
		}
		if generation == 0 { // the next one begins early
			s.listed.turned = began.Add(-2 * generationAge)
			s.listed.add(began)
			continue
		}
		for i := range generationBlobs {
			s.listed.recent[string(rune(0x10000+i))] = listedBlob{}
		}
		s.listed.add(began)
	}
}

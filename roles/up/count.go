package up

import (
	"context"
	"maps"
	"slices"

	"goosefs/internal/client"
)

// tally is what a tree consists of.
type tally struct {
	files, bytes int64
	incomplete   int      // folders of which the source has entries that are not shown
	examples     []string // the first of them, each with what it lacks and why
}

// maxExamples is how many incomplete folders are named.
const maxExamples = 5

// count walks the tree below root and adds up its files. With sync, every folder is compared with the source first, so
// that the masters know it all from then on. progress is called for each file.
func count(ctx context.Context, c cluster, root string, sync bool, progress func(files int64)) (t tally, err error) {
	for pending := []string{root}; len(pending) > 0; {
		dir := pending[len(pending)-1]
		pending = pending[:len(pending)-1]
		for info, err := range c.List(ctx, dir, client.StatOptions{Sync: sync}) {
			if err != nil {
				return t, err
			}
			if info.Dir {
				pending = append(pending, info.Path)
				continue
			}
			t.files++
			t.bytes += info.Length
			progress(t.files)
		}
		listed, err := c.Stat(ctx, dir, client.StatOptions{})
		if err != nil {
			return t, err
		}
		if why := listed.Omitted(); why != "" {
			if t.incomplete++; t.incomplete <= maxExamples {
				t.examples = append(t.examples, dir+": "+why)
			}
		}
	}
	return t, nil
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

package mem

import (
	"context"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"goosefs/ufs"
)

// Bucket is a tree that is moved and removed object by object, as in a store of objects.
type Bucket struct{ *UFS }

var _ ufs.Trees = Bucket{}

// below are the names of a directory and of all in it, in order, those of directories first.
func (b Bucket) below(ctx context.Context, op, name string) ([]string, error) {
	name, err := b.enter(ctx, op, name)
	if err != nil {
		return nil, err
	}
	defer b.mu.Unlock()
	var names []string
	for _, key := range slices.Sorted(maps.Keys(b.mu.nodes)) {
		if key == name || strings.HasPrefix(key, name+"/") || name == "" {
			names = append(names, key)
		}
	}
	// A slash comes before all else, so that what is in a directory follows it.
	slices.SortFunc(names, func(a, b string) int {
		return strings.Compare(strings.ReplaceAll(a, "/", "\x00"), strings.ReplaceAll(b, "/", "\x00"))
	})
	return names, nil
}

// ListAll implements [ufs.Flat].
func (b Bucket) ListAll(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return func(yield func(ufs.Info, error) bool) {
		names, err := b.below(ctx, "list", name)
		if err == nil {
			_, err = b.Stat(ctx, name)
		}
		if err != nil {
			yield(ufs.Info{}, err)
			return
		}
		for _, key := range names {
			info, err := b.Stat(ctx, key)
			if info.Name = strings.TrimPrefix(strings.TrimPrefix(key, name), "/"); info.Name == "" || ufs.IsStaged(ufs.Base(key)) {
				continue
			}
			if err == nil && !yield(info, nil) {
				return
			}
		}
	}
}

// RemoveTree implements [ufs.Trees]. next is called for each object.
func (b Bucket) RemoveTree(ctx context.Context, name string, newest time.Time, _ bool, next func(int) error) error {
	names, err := b.below(ctx, "remove", name)
	if err != nil {
		return err
	}
	slices.Reverse(names)
	for i, key := range names {
		if err := next(i); err != nil {
			return err
		}
		b.mu.Lock()
		n, later := b.mu.nodes[key], false
		if n.dir {
			for other := range b.mu.nodes {
				later = later || strings.HasPrefix(other, key+"/")
			}
		} else {
			later = !newest.IsZero() && describe(key, n).ModTime.After(newest)
		}
		if !later {
			delete(b.mu.nodes, key)
		}
		b.mu.Unlock()
	}
	return next(len(names))
}

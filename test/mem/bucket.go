package mem

import (
	"context"
	"iter"
	"maps"
	"slices"
	"strings"
	"syscall"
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

var _ ufs.Changer = Bucket{}

// Copies implements [ufs.Changer].
func (b Bucket) Copies() bool { return true }

// SetAttributes hides the folder's method: a bucket is no [ufs.Attributer].
func (b Bucket) SetAttributes() {}

// Complete implements [ufs.Changer]. An upload can only get the name that it was begun for.
func (b Bucket) Complete(ctx context.Context, d ufs.Draft, handle, _ string) (ufs.Info, error) {
	return b.complete(ctx, d, handle, true)
}

// MoveFile implements [ufs.Changer].
func (b Bucket) MoveFile(ctx context.Context, from, to ufs.Object) (ufs.Info, error) {
	return b.moveFile(ctx, from, to, true)
}

// twins says whether one node is a copy of the other.
func twins(a, b node) bool { return a.dir && b.dir || !a.dir && b.is(versionOf(a)) }

// MoveDir implements [ufs.Changer]. step is called for each object.
func (b Bucket) MoveDir(ctx context.Context, from, to string, step ufs.Step) error {
	const op = "rename"
	if err := step.Report(0); err != nil {
		return err
	}
	names, err := b.below(ctx, op, from)
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, func(key string) bool { return ufs.IsStaged(ufs.Base(key)) })
	if from, to, err = b.enterBoth(ctx, from, to); err != nil {
		return err
	}
	err = b.checkCopyLocked(from, to, names)
	b.mu.Unlock()
	if err != nil {
		return err
	}
	var files, markers []string
	for _, key := range names {
		if ufs.Base(key) == ufs.Marker && key != from {
			markers = append(markers, key)
		} else {
			files = append(files, key)
		}
	}
	slices.SortStableFunc(markers, func(a, b string) int { return strings.Count(b, "/") - strings.Count(a, "/") })
	for i, key := range append(files, markers...) {
		if err := b.copyKey(ctx, key, to+key[len(from):]); err != nil {
			return err
		}
		if err := step.Report(i + 1); err != nil {
			return err
		}
	}
	return nil
}

// checkCopyLocked is nil if all names of a directory can be copied.
func (b Bucket) checkCopyLocked(from, to string, names []string) error {
	if !b.mu.nodes[from].dir && (len(names) > 0 || !b.mu.nodes[to].dir) {
		return failed("rename", from, syscall.ENOENT)
	}
	for _, key := range names {
		if target, taken := b.mu.nodes[to+key[len(from):]]; taken && !twins(b.mu.nodes[key], target) {
			return failed("rename", to+key[len(from):], syscall.EEXIST)
		}
	}
	return nil
}

func (b Bucket) copyKey(ctx context.Context, from, to string) error {
	if _, err := b.enter(ctx, "rename", from); err != nil {
		return err
	}
	defer b.mu.Unlock()
	source, there := b.mu.nodes[from]
	if !there {
		return nil
	}
	if target, taken := b.mu.nodes[to]; taken && !twins(source, target) {
		return failed("rename", to, syscall.EEXIST)
	}
	if err := b.parentsLocked("rename", to); err != nil {
		return err
	}
	b.mu.nodes[to] = source
	return nil
}

// RemoveMoved implements [ufs.Changer]. step is called for each object.
func (b Bucket) RemoveMoved(ctx context.Context, from, to string, step ufs.Step) (kept int, err error) {
	if from, to, err = b.enterBoth(ctx, from, to); err != nil {
		return 0, err
	}
	b.mu.Unlock()
	names, err := b.below(ctx, "remove", from)
	if err != nil {
		return 0, err
	}
	slices.Reverse(names)
	for i, key := range names {
		if err := step.Report(i); err != nil {
			return kept, err
		}
		if _, err := b.enter(ctx, "remove", key); err != nil {
			return kept, err
		}
		switch n, there := b.mu.nodes[key]; {
		case !there:
		case n.dir && !b.holdsLocked(key), !n.dir && key != from && twins(n, b.mu.nodes[to+key[len(from):]]):
			delete(b.mu.nodes, key)
		case !n.dir:
			kept++
		}
		b.mu.Unlock()
	}
	return kept, step.Report(len(names))
}

package mem

import (
	"context"
	"slices"
	"strings"
	"syscall"

	"goosefs/ufs"
)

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

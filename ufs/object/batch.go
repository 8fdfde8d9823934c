package object

import (
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// removeBatch removes up to mostKeys keys in one request, each only if it has its ETag, where it has one and the store can. It returns
// an error for each. A key that is gone is fine.
func (u *UFS) removeBatch(ctx context.Context, op string, keys []store.Object) []error {
	if u.opt.SingleRemovals {
		return u.removeEach(ctx, op, keys)
	}
	errs := u.removeChecked(ctx, op, keys, u.opt.Conditional && !u.plainRemovals.Load())
	for i, o := range keys {
		u.noteRemoval(o.Key, errs[i])
	}
	return errs
}

// removeStrictly removes the key of a file, and fails if that is gone. It has a request of its own, because a batch passes over missing keys.
func (u *UFS) removeStrictly(ctx context.Context, op, name string, o store.Object) error {
	if o.Key == "" {
		return u.failed(op, name, syscall.ENOENT, "another program has removed the object")
	}
	if u.opt.Conditional && o.ETag != "" {
		understood := true
		err := u.do(ctx, op, name, func(ctx context.Context) error {
			err := u.store.RemoveMatching(ctx, store.Ref{Key: o.Key, ETag: o.ETag})
			understood = store.Details(err).Kind != store.NotUnderstood
			if understood && ufs.Errno(u.explain(ctx, op, name, err)) == syscall.ESTALE { // some stores take no such condition for met
				now, unseen := u.store.Head(ctx, o.Key, "")
				understood = unseen != nil || now.ETag != o.ETag
			}
			return err
		})
		if understood {
			u.noteRemoval(o.Key, err)
			return err
		}
	}
	return u.removeBatch(ctx, op, []store.Object{o})[0]
}

func (u *UFS) removeChecked(ctx context.Context, op string, keys []store.Object, conditional bool) []error {
	errs := make([]error, len(keys))
	if len(keys) == 0 {
		return errs
	}
	conditional = conditional && slices.ContainsFunc(keys, func(o store.Object) bool { return o.ETag != "" })
	var unknown []int // keys whose condition the store may not know
	name := func(o store.Object) string { return strings.TrimPrefix(o.Key, u.prefix) }
	refs := make([]store.Ref, len(keys))
	for i, o := range keys {
		if refs[i].Key = o.Key; conditional {
			refs[i].ETag = o.ETag
		}
	}
	sent := false
	err := u.do(ctx, op, name(keys[0]), func(ctx context.Context) (again error) {
		sent, unknown = true, nil
		for i, refusal := range u.store.RemoveMany(ctx, refs) {
			if store.Details(refusal).Kind == store.NotUnderstood {
				unknown = append(unknown, i)
			}
			if errs[i] = u.explain(ctx, op, name(keys[i]), refusal); ufs.Retryable(errs[i]) {
				again = errs[i]
			}
		}
		return again
	})
	if !sent {
		return slices.Repeat([]error{err}, len(keys))
	}
	if conditional && len(unknown) > 0 {
		var rest []store.Object
		for _, i := range unknown {
			rest = append(rest, keys[i])
		}
		for j, err := range u.removeChecked(ctx, op, rest, false) {
			if errs[unknown[j]] = err; err == nil {
				u.plainRemovals.Store(true)
			}
		}
	}
	return errs
}

// removeEach is removeBatch for a store without that call. A store with real directories removes only empty ones, so the markers go after
// the files, the deepest first.
func (u *UFS) removeEach(ctx context.Context, op string, keys []store.Object) []error {
	errs, rounds := make([]error, len(keys)), map[int][]int{}
	for i, o := range keys {
		depth := math.MaxInt
		if strings.HasSuffix(o.Key, "/") {
			depth = strings.Count(o.Key, "/")
		}
		rounds[depth] = append(rounds[depth], i)
	}
	for _, depth := range slices.Backward(slices.Sorted(maps.Keys(rounds))) {
		_ = inParallel(ctx, u, rounds[depth], func(ctx context.Context, i int) error { // the errors are in errs
			if u.opt.Conditional && keys[i].ETag != "" {
				errs[i] = u.removeChecked(ctx, op, keys[i:i+1], true)[0]
				u.noteRemoval(keys[i].Key, errs[i])
			} else if err := u.remove(ctx, op, strings.TrimPrefix(keys[i].Key, u.prefix)); ufs.Errno(err) != syscall.ENOENT {
				errs[i] = err
			}
			return nil
		})
	}
	return errs
}

package object

import (
	"context"
	"slices"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/internal/store"
)

// removeBatch removes up to mostKeys keys in one request, each only if it has its ETag, where it has one and the store can. It returns
// an error for each. A key that is gone is fine.
func (u *UFS) removeBatch(ctx context.Context, op string, keys []store.Object) []error {
	u.leaveTombstones(ctx, keys...)
	if u.opt.SingleRemovals {
		return u.removeEach(ctx, op, keys)
	}
	errs := u.removeChecked(ctx, op, keys, u.opt.Conditional && !u.plainRemovals.Load())
	for i, o := range keys {
		u.noteRemoval(o.Key, errs[i])
	}
	return errs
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

// removeEach is removeBatch for a store without that call.
func (u *UFS) removeEach(ctx context.Context, op string, keys []store.Object) []error {
	errs := make([]error, len(keys))
	group, ctx := u.Link().Group(ctx)
	for i, o := range keys {
		group.Go(func() error {
			errs[i] = u.remove(ctx, op, strings.TrimPrefix(o.Key, u.prefix))
			if ufs.Errno(errs[i]) == syscall.ENOENT {
				errs[i] = nil
			}
			return nil
		})
	}
	_ = group.Wait() // the errors are in errs
	return errs
}

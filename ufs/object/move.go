package object

import (
	"context"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// mostTested is the length of the longest object that is copied twice to test a condition.
const mostTested = 1 << 20

// Copies implements [ufs.Changer].
func (u *UFS) Copies() bool { return true }

// enterBoth is enterTarget for a move.
func (u *UFS) enterBoth(ctx context.Context, op, from, to string) (_, _ string, err error) {
	if from, err = u.enterTarget(ctx, op, from); err == nil {
		to, err = u.enterNew(ctx, op, to)
	}
	if err == nil && (strings.HasPrefix(to+"/", from+"/")) {
		err = u.failed(op, to, syscall.EINVAL, "nothing can be moved into itself")
	}
	return from, to, err
}

// MoveFile implements [ufs.Changer].
func (u *UFS) MoveFile(ctx context.Context, from, to ufs.Object) (info ufs.Info, err error) {
	const op = "rename"
	if from.Name, to.Name, err = u.enterBoth(ctx, op, from.Name, to.Name); err != nil {
		return info, err
	}
	source, err := u.head(ctx, op, from.Name)
	if err == nil && !u.is(source, from.Version) {
		err = u.failed(op, from.Name, syscall.ESTALE, "the object changed")
	}
	var o store.Object
	described := u.KeepsAttributes() && store.DecodeAttributes(source.Metadata) != nil
	if err == nil && described {
		err = u.markParent(ctx, to.Name, u.clock.now(), store.IsLink(source.Metadata))
	}
	if err == nil {
		o, err = u.copyOver(ctx, op, from.Name, to, source)
	}
	if errno := ufs.Errno(err); errno == syscall.ENOENT || errno == syscall.ESTALE { // an earlier try may have got further
		var other error
		if o, other = u.head(ctx, op, to.Name); other == nil && u.is(o, from.Version) {
			err = nil
		} else if other != nil && ufs.Errno(other) != syscall.ENOENT {
			err = other
		}
	}
	if err != nil {
		return info, err
	}
	if info = u.info(to.Name, o); described {
		info.Described = info.ModTime
	}
	return info, nil
}

// copyOver copies an object, which a HEAD has described, in place of a version. ESTALE and ENOENT are about the source.
func (u *UFS) copyOver(ctx context.Context, op, from string, to ufs.Object, source store.Object) (store.Object, error) {
	source, err := u.withACL(ctx, op, from, "", source)
	if err != nil {
		return store.Object{}, err
	}
	return u.copyUnless(ctx, op, from, to, source, func(o store.Object) bool { return u.twins(source, o) })
}

// copyUnless is copyOver. copied reports whether an object is the result of an earlier try.
func (u *UFS) copyUnless(ctx context.Context, op, from string, to ufs.Object, source store.Object, copied func(store.Object) bool) (o store.Object, err error) {
	inPlace := from == to.Name // which changes the attributes
	inParts := inPlace && u.copyRenewsTime.lacked.Load()
	ours := func(_ context.Context, o store.Object) (bool, error) {
		if inParts && o.ETag == source.ETag && !o.LastModified.After(source.LastModified) {
			return false, nil
		}
		link := store.IsLink(source.Metadata)
		return copied(o) && store.IsLink(o.Metadata) == link && (!inPlace || sameAttributes(source.Metadata, o.Metadata)), nil
	}
	ch := change{
		op: op, name: to.Name, over: to.Version, request: copying, testable: source.Size <= mostTested && !inPlace,
		send: func(ctx context.Context, cond store.Condition, _ *store.Object) (store.Object, error) {
			return u.copyWhole(ctx, from, "", to.Name, source, cond)
		},
		ours: ours,
		possible: func(ctx context.Context) error {
			now, err := u.head(ctx, op, from)
			if err == nil && now.ETag != source.ETag {
				err = u.failed(op, from, syscall.ESTALE, "the object changed")
			}
			return err
		},
	}
	whole := source.Size <= u.opt.MostCopy && !inParts
	faster := whole && !inPlace && u.fasterInParts(source)
	if !whole || faster || u.unmatched.Load() {
		a, done := &attempts{}, false
		err := u.Link().Do(ctx, func(ctx context.Context) (err error) { done, err = u.compare(ctx, ch, a); return err })
		if done || err != nil {
			return a.made, err
		}
	}
	spoiled := false
	complete := func(id string, parts []store.Part) (err error) {
		if o, err = u.completeOver(ctx, op, to, id, parts, source.Size, ours); ufs.Errno(err) == syscall.ENOENT {
			err, spoiled = u.unsettled(ch), true // the upload is gone, not the source
		}
		return err
	}
	err = u.copyOrResend(ctx, op, from, to.Name, source, func() (err error) {
		if inParts && source.Size <= mostTested { // also an empty one, which has no range to copy
			return u.resend(ctx, op, from, to.Name, source, complete)
		}
		if !whole || faster {
			err = u.copyParts(ctx, op, from, to.Name, source, complete)
			if !whole || err == nil || ufs.Errno(err) == syscall.EEXIST || ufs.Retryable(err) && !spoiled {
				return err
			}
		}
		o, err = u.apply(ctx, ch)
		return err
	}, complete)
	return o, err
}

package object

import (
	"context"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/internal/store"

	"golang.org/x/sync/errgroup"
)

// An object that is too large for one request is copied in parts. Some stores refuse a condition on such a copy, and some ignore it,
// so a HEAD must show the source unchanged before the upload is completed. An object that was replaced and put back has its old
// ETag, but a later time.

// copyPart is how much of a large object the store copies in one request.
const copyPart = 1 << 30

// copyParts copies an object, which a HEAD has described, into an upload, which complete ends.
func (u *UFS) copyParts(ctx context.Context, op, from, to string, o store.Object, complete func(id string, parts []store.Part) error) error {
	var id string
	err := u.do(ctx, op, from, func(ctx context.Context) (err error) {
		id, _, err = u.store.Begin(ctx, u.key(to), u.copyOf(o, to), false)
		return err
	})
	if err != nil {
		return err
	}
	pinned := !u.opt.PlainPartCopies
	parts, err := u.copyEachPart(ctx, op, from, to, id, o, pinned)
	if pinned && ufs.Errno(err) == syscall.EOPNOTSUPP {
		parts, err = u.copyEachPart(ctx, op, from, to, id, o, false)
	}
	if err == nil {
		err = u.wantUnchanged(ctx, op, from, o)
	}
	if err == nil {
		err = complete(id, parts)
	}
	if err != nil {
		_ = u.forget(context.WithoutCancel(ctx), to, id) // else Sweep does
	}
	return err
}

// copyEachPart copies an object into equal parts. pinned says that each request has the object's ETag as its condition.
func (u *UFS) copyEachPart(ctx context.Context, op, from, to, id string, o store.Object, pinned bool) ([]store.Part, error) {
	if !pinned {
		o.ETag = ""
		ufs.Sleep(ctx, time.Second) // times are in seconds: whatever is written from now on has another one
	}
	source := store.Ref{Key: u.key(from), ETag: o.ETag}
	length := min(u.opt.MostCopy, max(copyPart, o.Size/mostParts+1))
	parts := make([]store.Part, (o.Size+length-1)/length)
	group, inner := errgroup.WithContext(ctx)
	group.SetLimit(u.opt.Parallel)
	for i := range parts {
		group.Go(func() error {
			off := int64(i) * length
			return u.doLong(inner, op, from, func(ctx context.Context) (err error) {
				parts[i], err = u.store.CopyPart(ctx, u.uploadOf(to, id), i+1, source, store.Range{Offset: off, Length: min(length, o.Size-off)})
				return err
			})
		})
	}
	return parts, group.Wait()
}

// wantUnchanged is nil if an object has not been written since a HEAD described it.
func (u *UFS) wantUnchanged(ctx context.Context, op, name string, before store.Object) error {
	now, err := u.head(ctx, op, name)
	switch {
	case err != nil:
		return err
	case !u.pinOf(now).sameBytes(u.pinOf(before)):
		return u.failed(op, name, syscall.ESTALE, "the object changed")
	case !now.LastModified.Equal(before.LastModified):
		return u.unsettled(change{op: op, name: name})
	}
	return nil
}

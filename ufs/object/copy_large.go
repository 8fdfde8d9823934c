package object

import (
	"cmp"
	"context"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/object/store"
	"goosefs/ufs/uploads"
)

// A store copies about as slowly in one request as it sends on one connection. So a large object is copied in parts, all at once. If it
// would fit into one request, the parts are only for speed, and that request remains for whatever they cannot do.
//
// Some stores refuse a condition on the copy of a part, and some ignore it, so a HEAD must show the source unchanged before the upload is
// completed. An object that was replaced and put back has its old ETag, but a later time.

const (
	usualCopyPart   = 32 << 20
	longestCopyPart = 1 << 30
	worthParts      = 4 // more than so many save more time than their round trips take
)

// shortestCopyPart returns the usual size, or less if the mount's parts are short.
func (o Options) shortestCopyPart() int64 { return min(usualCopyPart, 4*o.PartSize) }

// copyPartSize returns the size of the parts in which an object is copied: enough of them to fill a window. The last one is shorter,
// unless MostCopy decides.
func (o Options) copyPartSize(size int64) int64 {
	const unit = 1 << 20
	length := max(o.shortestCopyPart(), min(size/link.MaxRequests, longestCopyPart), size/mostParts+1)
	length = (length + unit - 1) / unit * unit
	for size > 0 && size%length == 0 {
		length += unit
	}
	return min(length, o.MostCopy)
}

// fasterInParts reports whether an object that one request could copy should be copied in parts. One that was not uploaded in parts keeps
// its ETag, which other programs take for its MD5.
func (u *UFS) fasterInParts(o store.Object) bool {
	return o.Size > worthParts*u.opt.shortestCopyPart() && strings.Contains(o.ETag, "-") && !u.opt.WholeCopies && !u.opt.PlainPartCopies
}

// copyParts copies an object, which a HEAD has described, into an upload, which complete ends.
func (u *UFS) copyParts(ctx context.Context, op, from, to string, o store.Object, complete func(id string, parts []store.Part) error) error {
	o, err := u.withTags(ctx, op, from, o)
	if err != nil {
		return err
	}
	var id string
	err = u.do(ctx, op, from, func(ctx context.Context) (err error) {
		id, _, err = u.store.Begin(ctx, u.key(to), u.copyOf(o, to), false)
		return err
	})
	if err != nil {
		return err
	}
	end := uploads.Observe(ctx, to, encode(handle{Name: to, Upload: id}))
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
	end(err == nil)
	return err
}

// copyEachPart copies an object into equal parts. pinned says that each request has the object's ETag as its condition.
func (u *UFS) copyEachPart(ctx context.Context, op, from, to, id string, o store.Object, pinned bool) ([]store.Part, error) {
	if !pinned {
		o.ETag = ""
		ufs.Sleep(ctx, time.Second) // times are in seconds: whatever is written from now on has another one
	}
	source := store.Ref{Key: u.key(from), ETag: o.ETag}
	length := u.opt.copyPartSize(o.Size)
	parts := make([]store.Part, (o.Size+length-1)/length)
	group, inner := u.Link().Group(ctx)
	for i := range parts {
		select {
		case u.partCopies <- struct{}{}:
		case <-inner.Done():
			return nil, cmp.Or(group.Wait(), ufs.Ended(op, u.path(from), context.Cause(inner)))
		}
		group.Go(func() error {
			defer func() { <-u.partCopies }()
			off := int64(i) * length
			return u.doLong(inner, op, from, func(ctx context.Context) (err error) {
				parts[i], err = u.store.CopyPart(ctx, u.uploadOf(to, id), i+1, source, store.Range{Offset: off, Length: min(length, o.Size-off)})
				return err
			})
		})
	}
	err := group.Wait()
	if err == nil && len(parts) > 1 && o.Size%length != 0 && parts[0].ETag == parts[len(parts)-1].ETag {
		err = u.failed(op, from, syscall.EOPNOTSUPP, "the store ignores the range of a copy")
	}
	return parts, err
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

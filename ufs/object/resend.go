package object

import (
	"context"
	"io"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
	"goosefs/ufs/uploads"
)

// SeaweedFS 4.18 refuses to copy an object that was uploaded in parts on the condition of its own ETag. Without the condition the copy could
// be of another version. So such an object is read, which is held to its version, and sent again.

// copyOrResend calls copy, which has the store copy an object that a HEAD has described. If the store refuses although the object is
// unchanged, or cannot copy an object of that size, the object is sent again as an upload, which complete ends.
func (u *UFS) copyOrResend(ctx context.Context, op, from, to string, o store.Object, copy func() error, complete func(id string, parts []store.Part) error) error {
	if u.unmatched.Load() && strings.Contains(o.ETag, "-") {
		return u.resend(ctx, op, from, to, o, complete)
	}
	refusal := copy()
	if ufs.Errno(refusal) == syscall.EOPNOTSUPP && o.Size > u.opt.MostCopy {
		u.warn("the store does not copy in parts: large objects are read and sent again", "bucket", u.opt.Bucket, "key", u.key(from))
		return u.resend(ctx, op, from, to, o, complete)
	}
	if ufs.Errno(refusal) != syscall.ESTALE {
		return refusal
	}
	if now, err := u.head(ctx, op, from); err != nil {
		return err
	} else if !u.pinOf(now).sameBytes(u.pinOf(o)) || !now.LastModified.Equal(o.LastModified) {
		return refusal
	}
	u.unmatched.Store(true)
	for i := range u.trust[copying] { // the condition of the target has been blamed
		u.trust[copying][i].learn(untested)
	}
	u.warn("the store does not copy an object by its own ETag: such objects are read and sent again", "bucket", u.opt.Bucket, "key", u.key(from))
	return u.resend(ctx, op, from, to, o, complete)
}

// resend reads an object and sends it as an upload, which complete ends.
func (u *UFS) resend(ctx context.Context, op, from, to string, o store.Object, complete func(id string, parts []store.Part) error) error {
	o, err := u.withTags(ctx, op, from, o)
	if err != nil {
		return err
	}
	w := u.newUpload(ctx, to)
	defer w.cancel(nil)
	w.plan = u.planParts(o.Size)
	if w.id, w.crc, err = u.beginUpload(ctx, to, u.copyOf(o, to)); err != nil {
		return err
	}
	end := uploads.Observe(ctx, to, encode(handle{Name: to, Upload: w.id}))
	err = w.readFrom(ctx, op, from, o)
	if err == nil {
		err = complete(w.id, w.mu.parts)
	}
	if err != nil {
		_ = w.abort() // else Sweep does
	}
	end(err == nil)
	return err
}

// readFrom sends all bytes of an object as the parts of the upload.
func (w *upload) readFrom(ctx context.Context, op, from string, o store.Object) error {
	defer w.endWith(ctx, op)()
	body, err := w.u.Open(ctx, from, w.u.pinOf(o).version(), 0, o.Size)
	if err != nil {
		return err
	}
	defer body.Close()
	if _, err := io.Copy(&filler{w: w}, body); err != nil {
		return err
	}
	if err := w.settle(ctx); ufs.Errno(err) != syscall.ENOENT {
		return err
	}
	return w.u.unsettled(change{op: op, name: w.name}) // the upload is gone, not the source
}

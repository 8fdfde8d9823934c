package object

import (
	"context"
	"crypto/rand"
	"errors"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
	"goosefs/ufs/uploads"
)

// CopyVersion implements [ufs.Versioner]. The copy has the metadata of that version, unless it is too large for one request.
func (u *UFS) CopyVersion(ctx context.Context, from, to ufs.Object) (info ufs.Info, err error) {
	const op = "copy"
	want, _ := parsePin(from.Version)
	if want.id == "" {
		return u.MoveFile(ctx, from, to) // which keeps the old name
	}
	if from.Name, err = u.enterTarget(ctx, op, from.Name); err != nil {
		return info, err
	}
	if to.Name, err = u.enterNew(ctx, op, to.Name); err != nil {
		return info, err
	}
	if want.size > u.opt.MostCopy {
		return u.spliceVersion(ctx, from, to, want.size)
	}
	var source store.Object
	look := func(ctx context.Context) error {
		return u.do(ctx, op, from.Name, func(ctx context.Context) (err error) {
			acl := source.ACL
			source, err = u.store.Head(ctx, u.key(from.Name), want.id)
			if source.ACL = acl; err == nil && !want.sameBytes(u.pinOf(source)) {
				return &ufs.Reason{Errno: syscall.ESTALE, Text: "the store has another object under the version's id"}
			}
			return err
		})
	}
	if err := look(ctx); err != nil {
		return info, err
	}
	if source, err = u.withACL(ctx, op, from.Name, want.id, source); err != nil {
		return info, err
	}
	if u.KeepsAttributes() && store.DecodeAttributes(source.Metadata) != nil {
		if err := u.markParent(ctx, to.Name, u.clock.now(), false); err != nil {
			return info, err
		}
	}
	o, err := u.apply(ctx, change{
		op: op, name: to.Name, over: to.Version, request: copying, possible: look,
		send: func(ctx context.Context, cond store.Condition, _ *store.Object) (store.Object, error) {
			return u.copyWhole(ctx, from.Name, want.id, to.Name, source, cond)
		},
		ours: func(_ context.Context, o store.Object) (bool, error) { return u.twins(source, o), nil },
	})
	if err != nil {
		return info, err
	}
	return u.info(to.Name, o), nil
}

// spliceVersion copies a version part by part.
func (u *UFS) spliceVersion(ctx context.Context, from, to ufs.Object, size int64) (info ufs.Info, err error) {
	d := ufs.Draft{Name: to.Name, Over: to.Version, Token: rand.Text(), Size: size, Edit: true}
	upload, err := u.Begin(ctx, d)
	if err != nil {
		return info, err
	}
	end := uploads.Observe(ctx, d.Name, upload)
	defer func() {
		if err != nil {
			err = errors.Join(err, u.Cancel(context.WithoutCancel(ctx), d, upload))
		}
		end(err == nil)
	}()
	parts, err := u.Fill(ctx, d.Name, upload)
	if err != nil {
		return info, err
	}
	if err := parts.(ufs.Splicer).Splice(ctx, from, 0, size); err != nil {
		parts.Abort()
		return info, err
	}
	receipt, err := parts.Finish(ctx)
	if err != nil {
		return info, err
	}
	return u.Complete(ctx, d, upload, receipt)
}

package object

import (
	"context"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// CopyFile is [UFS.PutFile] with the bytes of another file, which the store copies. Of that file's metadata the copy gets only the tags,
// unless it is an edit.
// ESTALE and ENOENT are about that file. proceed is called once it has been found: after an earlier error the name is sure to be unchanged.
func (u *UFS) CopyFile(ctx context.Context, from ufs.Object, d ufs.Draft, proceed func() error) (info ufs.Info, err error) {
	const op = "copy"
	if from.Name, d.Name, err = u.enterBoth(ctx, op, from.Name, d.Name); err != nil {
		return info, err
	}
	source, err := u.head(ctx, op, from.Name)
	if err != nil {
		return info, err
	}
	if !u.is(source, from.Version) {
		return info, u.failed(op, from.Name, syscall.ESTALE, "the object changed")
	}
	old, err := u.replaced(ctx, op, d.Name, d.Over)
	var p store.Properties
	if err == nil {
		p, err = u.describeDraft(ctx, op, old, d.Name, d, nil)
	}
	if err == nil && d.Attributes != nil {
		err = u.markParent(ctx, d.Name, u.clock.now(), false)
	}
	if err == nil {
		err = proceed()
	}
	if err != nil {
		return info, err
	}
	if source.Tags, source.ACL = p.Tags, p.ACL; d.Edit && p.Tags == nil {
		source.Tags = map[string]string{}
	}
	source.Content, source.Encryption, source.StorageClass, source.Metadata = p.Content, p.Encryption, p.StorageClass, p.Metadata
	o, err := u.copyUnless(ctx, op, from.Name, ufs.Object{Name: d.Name, Version: d.Over}, source, func(o store.Object) bool {
		return hasToken(o, d.Token) || p.Metadata[tokenKey] == "" && !u.is(o, d.Over) && u.twins(source, o)
	})
	if err != nil {
		return info, err
	}
	return u.written(d.Name, o, d), nil
}

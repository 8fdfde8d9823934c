package object

import (
	"context"
	"io/fs"
	"strings"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// Mkdir puts the marker of a directory.
func (u *UFS) Mkdir(ctx context.Context, name string, _ fs.FileMode) error {
	const op = "mkdir"
	name, err := u.enterTarget(ctx, op, name)
	if err != nil {
		return err
	}
	if err := u.wantParent(ctx, op, name); err != nil {
		return err
	}
	if err := u.wantFree(ctx, op, name); err != nil {
		return err
	}
	return u.mark(ctx, name)
}

// mark puts the marker of a directory, or puts it again.
func (u *UFS) mark(ctx context.Context, name string) error {
	_, err := u.putMarker(ctx, name, store.Object{})
	return err
}

// directoryType is the content type by which s3fs knows the marker of a directory.
const directoryType = "application/x-directory"

// putMarker is mark with the metadata of like. If that has a Key, it is a marker, and the new one gets all else of it, too. It returns the
// store's time.
func (u *UFS) putMarker(ctx context.Context, name string, like store.Object) (made time.Time, err error) {
	if err := u.CheckName("mkdir", name+"/"); err != nil {
		return made, err
	}
	options, metadata := u.put(""), like.Metadata
	if like.Key != "" {
		if like, err = u.withCarried(ctx, "mkdir", strings.TrimPrefix(like.Key, u.prefix), like); err != nil {
			return made, err
		}
		options = u.like(like, "")
	}
	for key, value := range metadata {
		options.Metadata[key], options.Content.Type = value, directoryType
	}
	u.writes.wait(ctx, name+"/")
	tries := 0
	err = u.do(ctx, "mkdir", name, func(ctx context.Context) error {
		tries++
		o, err := u.store.Put(ctx, u.key(name)+"/", withMD5(nil), options, store.Condition{})
		made = o.LastModified.Truncate(time.Second)
		return err
	})
	if tries > 1 && ufs.Refused(err) { // an earlier try may have made it
		if o, failed := u.head(ctx, "mkdir", name+"/"); failed == nil && sameAttributes(o.Metadata, metadata) {
			made, err = o.LastModified, nil
		}
	}
	u.noteWrite(name+"/", "", err)
	if err != nil {
		return time.Time{}, err
	}
	u.markings.update(u.folder(name), func(m *marking) {
		if m.own, m.read = metadata[madeKey] != "", made.Unix(); m.own {
			m.confirmed = time.Now()
		}
	})
	return made, nil
}

// keepParent sees to it that the directory which name was in outlives it.
func (u *UFS) keepParent(ctx context.Context, op, name string) error {
	parent := ufs.Parent(name)
	if parent == "" {
		return nil
	}
	if there, err := u.holdsKeys(ctx, op, name, u.folder(parent)); there || err != nil {
		return err
	}
	return u.keepMarker(ctx, parent)
}

package object

import (
	"context"
	"slices"
	"strings"

	"goosefs/ufs"
	"goosefs/ufs/internal/store"
)

// wasKey is the metadata of an object that was moved: the versions it had before, the newest first, with a bar between two.
const (
	wasKey  = "Goosefs-Was"
	mostWas = 1000 // bytes of them
)

// was says whether an object has the bytes that it, or what it was copied from, had as version v.
func was(o store.Object, v ufs.Version) bool {
	return v != "" && slices.Contains(strings.Split(o.Metadata[wasKey], "|"), string(v))
}

// copy has the store copy an object, which a HEAD has described.
func (u *UFS) copy(ctx context.Context, op, from, to string, o store.Object) error {
	complete := func(id string, parts []store.Part) error {
		_, err := u.complete(ctx, to, id, "", parts, true)
		return err
	}
	return u.copyOrResend(ctx, op, from, to, o, func() error {
		if o.Size > u.opt.MostCopy {
			return u.copyParts(ctx, op, from, to, o, complete)
		}
		var made store.Object
		u.writes.wait(ctx, to)
		err := u.doLong(ctx, op, from, func(ctx context.Context) (err error) {
			made, err = u.copyWhole(ctx, from, "", to, o, store.Condition{})
			return err
		})
		u.noteWrite(to, made.ETag, err)
		return err
	}, complete)
}

// copyWhole is the one request that copies an object: a version of it, or with an empty id the current one.
func (u *UFS) copyWhole(ctx context.Context, from, versionID, to string, o store.Object, cond store.Condition) (store.Object, error) {
	made, err := u.store.Copy(ctx, store.Ref{Key: u.key(from), VersionID: versionID, ETag: o.ETag}, u.key(to), u.copyOf(o, to), cond)
	made.Size = o.Size
	return made, err
}

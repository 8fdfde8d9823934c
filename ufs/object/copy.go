package object

import (
	"context"
	"slices"
	"strings"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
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

// copyWhole copies an object in one step: a version of it, or with an empty id the current one.
func (u *UFS) copyWhole(ctx context.Context, from, versionID, to string, o store.Object, cond store.Condition) (store.Object, error) {
	source, p := store.Ref{Key: u.key(from), VersionID: versionID, ETag: o.ETag}, u.copyOf(o, to)
	p.Origin.VersionID = versionID
	made, err := u.store.Copy(ctx, source, u.key(to), p, cond)
	if len(store.Details(err).Denied.Tagged) > 0 && u.hasOnlyOwnTag(ctx, source.Key, o.VersionID) {
		p.Tags = map[string]string{}
		made, err = u.store.Copy(ctx, source, u.key(to), p, cond)
	}
	made.Size = o.Size
	return made, err
}

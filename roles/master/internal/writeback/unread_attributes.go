package writeback

import (
	"context"
	"maps"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
)

// usualFileMode is that of a file whose mode has not been read.
const usualFileMode = 0o644

// attributeUpdater is an [ufs.AttributeKeeper] that shows the stored attributes before it replaces them.
type attributeUpdater interface {
	UpdateAttributes(ctx context.Context, o ufs.Object, update func(stored ufs.Info) ufs.Attributes) (ufs.Info, error)
}

// storeAttributes gives an object the attributes of its inode. If those of the object were never read, the inode has defaults in their
// place, which must not replace them.
func (t *try) storeAttributes(keeper ufs.AttributeKeeper, k *task, a ufs.Attributes) (ufs.Info, error) {
	file := object(k.Name, k.Over)
	updater, able := keeper.(attributeUpdater)
	if n, _, err := t.Store.Get(k.File); !able || err != nil || n.Described != 0 {
		return keeper.ReplaceAttributes(t.ctx, file, a)
	}
	merged := a
	info, err := updater.UpdateAttributes(t.ctx, file, func(stored ufs.Info) ufs.Attributes {
		merged = mergeUnread(k.Record, a, stored)
		return merged
	})
	if merged.Mode != a.Mode || !merged.ModTime.Equal(a.ModTime) || len(merged.Xattr) != len(a.Xattr) {
		info.Described = time.Time{} // so that the next listing reads them
	}
	return info, err
}

// mergeUnread returns the stored attributes with what programs have changed. A record names only the first of several changes, so a value
// also counts as changed if it is not the default.
func mergeUnread(r *metastore.Record, a ufs.Attributes, stored ufs.Info) ufs.Attributes {
	old := stored.Attributes
	if old == nil {
		return a
	}
	if usual := r.Dir && a.Mode == usualDirMode || !r.Dir && a.Mode == usualFileMode; usual && old.HasMode && !r.HasMode {
		a.Mode = old.Mode
	}
	if r.ModTime == 0 && !old.ModTime.IsZero() && a.ModTime.Unix() == stored.ModTime.Unix() {
		a.ModTime = old.ModTime
	}
	if all := maps.Clone(old.Xattr); all != nil {
		maps.Copy(all, a.Xattr)
		a.Xattr = all
	}
	return a
}

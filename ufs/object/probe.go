package object

import (
	"cmp"
	"context"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// Prober returns the checks of the store, which write only into a directory. That, or the mount itself, must be in a directory of goosefs check.
func (u *UFS) Prober(dir string) ufs.Prober {
	const op = "check"
	return newProber(probedBucket{
		Store: u.store, Prefix: u.prefix, Dir: u.folder(dir),
		probeExpectation: probeExpectation{
			Absent: u.opt.Conditional || u.opt.Forbids, AbsentLapses: u.opt.Forbids && u.opt.ForbidLapses, ETags: u.opt.Conditional,
			SingleRemovals: u.opt.SingleRemovals, ListV1: u.opt.ListV1, OpaqueMarkers: u.opt.OpaqueMarkers, UndatedDeletions: u.opt.UndatedDeletions,
			CurrentListings: u.opt.Listings == CurrentListings, WriteInterval: u.opt.WriteInterval, LongestKey: u.opt.LongestKey, NoMetadata: u.opt.Hub,
		},
		Do: func(ctx context.Context, request func(context.Context) error) error {
			return u.doLong(ctx, op, dir, request)
		},
		RemoveAll: func(ctx context.Context, unlisted []string) error {
			var keys []store.Object
			for o, err := range u.keys(ctx, op, dir, u.folder(dir)) {
				if err != nil {
					return err
				}
				keys = append(keys, store.Object{Key: o.Key})
			}
			for _, key := range unlisted {
				keys = append(keys, store.Object{Key: key})
			}
			if u.opt.Hub && dir != "" {
				keys = append(keys, store.Object{Key: u.folderKey(dir)})
			}
			return cmp.Or(u.removeEach(ctx, op, keys)...)
		},
	})
}

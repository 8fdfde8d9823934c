package snapshots

import (
	"syscall"

	"goosefs/metastore"
	"goosefs/ufs/frozen"
)

// What a user other than a superuser may have at a time.
const (
	mostSnapshots = 100
	mostFiles     = 10_000_000 // in all of them
)

// checkLimits returns an error if a further snapshot would give its creator too many.
func checkLimits(mounts []metastore.Mount, next frozen.Snapshot) error {
	count, files := 1, next.Files
	for _, m := range mounts {
		if !frozen.IsSnapshot(m.UFS) {
			continue
		}
		if of := frozen.SnapshotOf(m.UFS, m.Options); of.Creator == next.Creator {
			count, files = count+1, files+of.Files
		}
	}
	if next.Creator == "" || count <= mostSnapshots && files <= mostFiles {
		return nil
	}
	return errorf(next.Tree, syscall.EDQUOT, "%s would have %d snapshots of %d files, and the limit is %d of %d: remove some with goosefs snapshot rm",
		next.Creator, count, files, mostSnapshots, mostFiles)
}

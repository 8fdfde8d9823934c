package master

import (
	"sync"
	"time"

	"goosefs/metastore"
)

// startSync implements [Options.SyncAtStart]: what the namespace had before the master started is compared with its source on first use.
// Files and listings have a time of comparison. That a directory exists has none, so those that were checked are noted here.
type startSync struct {
	since   time.Time // zero: the option is off
	checked sync.Map  // of the ids of directories
}

// limit lowers an age so that nothing from before the start is fresh.
func (k *startSync) limit(age maxAge, now time.Time) maxAge {
	if k.since.IsZero() || age <= 0 {
		return age
	}
	return min(age, maxAge(max(now.Sub(k.since), time.Millisecond)))
}

// unchecked reports whether r is a stored directory that nobody has seen in its source since the start.
func (k *startSync) unchecked(r metastore.Resolution) bool {
	n := r.Inode
	if k.since.IsZero() || n == nil || !n.Dir || r.Pending || n.MountID != 0 || n.Persistence != metastore.Persisted || r.Mount.ID == 0 {
		return false
	}
	_, checked := k.checked.Load(n.ID)
	return !checked && max(n.CreateTime, n.SyncTime) < k.since.UnixMilli()
}

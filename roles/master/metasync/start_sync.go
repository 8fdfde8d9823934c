package metasync

import (
	"sync"
	"time"

	"goosefs/metastore"
)

// startSync implements [Options.Since]: what the namespace had before the master started is compared with its source on first use.
// Files and listings have a time of comparison. That a directory exists has none, so those that were checked are noted here.
type startSync struct {
	since   time.Time // zero: the option is off
	checked sync.Map  // of the ids of directories
}

// outdate returns r as if nothing had been compared before the start.
func (k *startSync) outdate(r metastore.Resolution) metastore.Resolution {
	old := func(n *metastore.Inode) bool {
		return !k.since.IsZero() && n != nil && n.SyncTime > 0 && n.SyncTime < k.since.UnixMilli()
	}
	if old(r.Inode) {
		r.Inode = new(*r.Inode)
		r.Inode.SyncTime = 0
	}
	if old(&r.Deepest) {
		r.Deepest.SyncTime = 0
	}
	return r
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

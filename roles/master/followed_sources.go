package master

import (
	"time"

	"goosefs/internal/conf"
	"goosefs/roles/master/core"
	"goosefs/ufs/scheme"
)

// defaultFollowInterval is the sync interval of a [metastore.Mount.Followed] source for which nothing is set.
const defaultFollowInterval = time.Minute

func followInterval(c *conf.Conf) time.Duration {
	if c.Set(core.SyncIntervalProperty) {
		return c.Duration(core.SyncIntervalProperty)
	}
	return defaultFollowInterval
}

// followsNew reports whether a source that is mounted now is to be followed. Frozen trees, snapshots and commits of the hub never change.
func followsNew(co *core.Core, kind string) bool {
	return co.Options.FollowInterval != 0 && kind != scheme.KindFrozen && kind != scheme.KindSnapshot && kind != scheme.KindHub
}

package master

import (
	"context"
	"time"

	"goosefs/conf"
	"goosefs/metastore"
	"goosefs/roles/master/internal/core"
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
func followsNew(ctx context.Context, co *core.Core, path, kind string) bool {
	if co.Options.FollowInterval == 0 || kind == scheme.KindFrozen || kind == scheme.KindSnapshot || kind == scheme.KindHub {
		return false
	}
	step := co.MeetFormat(ctx, metastore.FollowedFormat)
	if step.Refusal != "" {
		co.Log.Warn("a new source gets no sync interval by default; set one with goosefs fs startSync", "mount", path, "reason", step.Refusal)
	}
	co.TryFormat(ctx, metastore.MirrorFormat) // so that its names can be forgotten
	return step.Refusal == ""
}

package master

import (
	"context"
	"time"

	"goosefs/conf"
	"goosefs/metastore"
	"goosefs/roles/master/internal/metasync"
	"goosefs/ufs/scheme"
)

// defaultFollowInterval is the sync interval of a [metastore.Mount.Followed] source for which nothing is set.
const defaultFollowInterval = time.Minute

func followInterval(c *conf.Conf) time.Duration {
	if c.Set(syncIntervalProperty) {
		return c.Duration(syncIntervalProperty)
	}
	return defaultFollowInterval
}

// followsNew reports whether a source that is mounted now is to be followed. Frozen trees, snapshots and commits of the hub never change.
func (m *Master) followsNew(ctx context.Context, path, kind string) bool {
	if m.options.FollowInterval == 0 || kind == scheme.KindFrozen || kind == scheme.KindSnapshot || kind == scheme.KindHub {
		return false
	}
	step := m.meetFormat(ctx, metastore.FollowedFormat)
	if step.refusal != "" {
		m.log.Warn("a new source gets no sync interval by default; set one with goosefs fs startSync", "mount", path, "reason", step.refusal)
	}
	return step.refusal == ""
}

// defaultAge is the sync interval of a source where nothing is set for the path or the namespace.
func (m *Master) defaultAge(mount metastore.Mount) metasync.MaxAge {
	if mount.Followed && m.options.FollowInterval != 0 {
		return metasync.MaxAge(m.options.FollowInterval)
	}
	return metasync.MaxAge(m.options.SyncInterval)
}

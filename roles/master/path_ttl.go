package master

import (
	"cmp"
	"context"
	"path"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/paths"
	"goosefs/metastore"
	"goosefs/roles/master/core"
)

// A time to live that is set for a path holds for the files at and below it, in whatever mount they are, and goes before
// that of a namespace. Files expire with the rights of the user who has set it or, if that is not known, of the path's owner.

// expirePath looks for files whose time is over, below one path.
func (s *fileService) expirePath(ctx context.Context, set *clusterpb.PathSettings) {
	r, err := s.core.Store.Resolve(set.GetPath())
	if err != nil || r.Inode == nil {
		return // it was removed behind the masters' back
	}
	x := &ttlScan{fileService: s, mount: r.Mount, path: r.Path, setter: paths.SetterOf(set), now: s.core.Now().UnixMilli()}
	user := cmp.Or(x.setter, r.Inode.Owner)
	ctx = wire.WithLinkScope(core.ActingFor(ctx, user), path.Dir(r.Path))
	x.mount.Policy = metastore.Policy{TTL: set.GetTtlMs(), Action: metastore.TTLAction(set.GetTtlAction()), FreedUntil: set.GetFreedUntil()}
	if r.Inode.Dir {
		err = x.scan(ctx, r.Inode.ID, r.Path)
	} else if ttlStateOf(r.Inode, x.mount.Policy, x.now) == ttlExpired {
		err = x.apply(ctx, path.Dir(r.Path), []metastore.Inode{*r.Inode})
	}
	if err == nil {
		err = x.noteFreed(ctx)
	}
	if ctx.Err() != nil {
		return // the next leader looks, too
	}
	if err == nil {
		err = x.mu.last
	}
	if err != nil {
		s.core.Log.Warn("cannot expire some files", "path", r.Path, "user", user, "action", x.mount.Policy.Action, "failures", max(1, x.mu.failed), "err", err)
	}
	if x.mu.gone > 0 {
		s.core.Log.Info("files expired", "path", r.Path, "action", x.mount.Policy.Action, "files", x.mu.gone)
	}
}

// governs says whether the time that this scan is about is that of a file.
func (x *ttlScan) governs(p string) bool {
	set := x.core.Settings.Current().Of(p).TTL
	if x.path == "" {
		return set == nil
	}
	return set.GetPath() == x.path
}

// holds says whether the time still is what it was when the scan began.
func (x *ttlScan) holds(r metastore.Resolution) bool {
	if x.path == "" {
		return x.governs(r.Path) && sameTTL(r.Mount, x.mount)
	}
	set := x.core.Settings.Reread().Of(r.Path).TTL
	return set.GetPath() == x.path && set.GetTtlMs() == x.mount.Policy.TTL && metastore.TTLAction(set.GetTtlAction()) == x.mount.Policy.Action &&
		paths.SetterOf(set) == x.setter
}

func (x *ttlScan) notePathFreed(ctx context.Context, until int64) error {
	return x.core.Settings.Change(ctx, func(s paths.Settings) (paths.Settings, bool, error) {
		s, changed := s.Freed(x.path, until)
		return s, changed, nil
	})
}

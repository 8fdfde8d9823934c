package metasync

import (
	"context"
	"path"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/diff"
	"goosefs/ufs"
)

// Unfollow replaces a followed link by the link itself, for a change of its name. It returns what the path is then. The next comparison
// with the source follows the link again. One with pending changes behind it stays as it is.
func (l *Syncer) Unfollow(ctx context.Context, r metastore.Resolution) (metastore.Resolution, error) {
	if r.Inode == nil || r.Inode.FollowedLink == "" {
		return r, nil
	}
	for range Tries {
		switch err := l.tryUnfollow(ctx, r.Path); {
		case err == nil:
			return l.store.Resolve(r.Path)
		case !Outdated(err):
			return r, err
		}
	}
	return r, ChangesTooOften("readlink", r.Path)
}

func (l *Syncer) tryUnfollow(ctx context.Context, p string) error {
	look, err := l.leader.Look(ctx, path.Dir(p))
	if err != nil {
		return err
	}
	defer look.End()
	parent, err := l.store.Resolve(path.Dir(p))
	if err != nil || parent.Inode == nil {
		return err
	}
	src, err := l.sources.Get(parent.Mount)
	if err != nil {
		return err
	}
	var link ufs.Info
	err = src.Call(ctx, func(ctx context.Context, u ufs.UFS) (err error) {
		if follower, able := u.(ufs.LinkFollower); able {
			link, err = follower.ReadLink(ctx, path.Join(parent.Rel, path.Base(p)))
		}
		return err
	})
	switch errno := metastore.ErrnoOf(err); {
	case errno == syscall.EINVAL:
		return metastore.NewError("readlink", p, syscall.EBUSY, "%s is no longer a symbolic link in the under file system; to see what it is, run: goosefs fs ls -f %s", p, path.Dir(p))
	case errno == syscall.ENOENT || errno == syscall.ENOTDIR:
		return nil // the change finds that out, as for any other name
	case err != nil || link.Attributes == nil:
		return err
	}
	link.Described = time.Now()
	return l.LoadEntries(ctx, look, parent, metastore.LoadEntries{Header: l.leader.Header(), Entries: []metastore.Entry{diff.EntryOf(link)}}, p)
}

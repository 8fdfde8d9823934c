package metasync

import (
	"context"
	"strconv"

	"goosefs/metastore"
	"goosefs/roles/master/diff"
	"goosefs/roles/master/writeback"
	"goosefs/ufs"
	"goosefs/ufs/scheme"
)

// followMode closes a known directory as far as its local folder was closed, and opens it again with that. It never gives more than the
// directory had: somebody may have closed it in the namespace alone.
func (l *Syncer) followMode(ctx context.Context, look *writeback.Look, dir metastore.Resolution, now ufs.Info) error {
	if scheme.Folder(dir.Mount.UFS) == "" {
		return nil
	}
	at := metastore.ChildPath(dir.Path, now.Name)
	r, err := l.store.Resolve(at)
	n := r.Inode
	if err != nil || n == nil || r.Pending || !n.Dir || n.MountID != 0 || NotInUFS(*n) {
		return err
	}
	mode, own := diff.FollowedMode(dir.Mount, n, now)
	if mode == n.Mode {
		return nil
	}
	set := metastore.SetAttribute{Header: l.leader.Header(), Path: at, IfID: n.ID, Mode: &mode, FromSource: true, RemoveXattr: []string{diff.OwnModeXattr}}
	if own&^mode != 0 {
		set.SetXattr, set.RemoveXattr = map[string][]byte{diff.OwnModeXattr: strconv.AppendUint(nil, uint64(own), 8)}, nil
	}
	return look.Tell(ctx, func(settled func(string) bool) (err error) {
		if !settled(at) {
			_, err = l.leader.Propose(ctx, set, at)
		}
		return err
	})
}

// FollowTop gives the mount point of a local folder the rights of that folder, see [diff.TopRights].
func (l *Syncer) FollowTop(ctx context.Context, m metastore.Mount) error {
	if scheme.Folder(m.UFS) == "" {
		return nil
	}
	src, err := l.sources.Get(m)
	if err != nil {
		return err
	}
	var folder ufs.Info
	err = src.Call(ctx, func(ctx context.Context, u ufs.UFS) (err error) {
		folder, err = u.Stat(ctx, "")
		return err
	})
	if err != nil || folder.Owner == "" {
		return err
	}
	r, err := l.store.Resolve(m.Path)
	n := r.Inode
	if err != nil || n == nil || n.MountID != m.ID {
		return err
	}
	head, has := l.leader.Header(), diff.RightsOfTop(n)
	gets, taken := diff.FollowedTop(has, diff.UnchangedTop(n, head.User, head.Group), folder)
	if gets == has {
		return nil
	}
	set := metastore.SetAttribute{Header: head, Path: m.Path, IfID: n.ID, FromSource: true, SetXattr: map[string][]byte{diff.TopXattr: []byte(taken.String())}}
	if gets.Mode != has.Mode {
		set.Mode = &gets.Mode
	}
	if gets.Owner != has.Owner || gets.Group != has.Group {
		set.Owner, set.Group = &gets.Owner, &gets.Group
	}
	_, err = l.leader.Propose(ctx, set, m.Path)
	return err
}

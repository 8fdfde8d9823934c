package metasync

import (
	"context"
	"io/fs"
	"path"
	"sync/atomic"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/writeback"
	"goosefs/ufs"
)

// mostInVain is how many more files of one look may turn out to be changed than unchanged before no more are asked about. Where
// all were moved by this program, all are unchanged; where others wrote, each question would be a request for nothing.
const mostInVain = 8

// comparisons are the questions of one look whether files are unchanged.
type comparisons struct{ inVain atomic.Int32 }

// keepUnchanged lets a file keep its id, and so all that is cached of it, if its version has another name but the same bytes
// ([ufs.Comparer]): after chmod, or because another server answers. The namespace learns the new name of the version here, so
// that the entry of directory dir says nothing new. A directory has no version, see [Syncer.followMode].
func (l *Syncer) keepUnchanged(ctx context.Context, look *writeback.Look, u ufs.UFS, dir metastore.Resolution, now ufs.Info, asked *comparisons) error {
	if now.Dir {
		return l.followMode(ctx, look, dir, now)
	}
	comparer, able := u.(ufs.Comparer)
	if !able || asked.inVain.Load() >= mostInVain {
		return nil
	}
	at := metastore.ChildPath(dir.Path, now.Name)
	r, err := l.store.Resolve(at)
	if err != nil || r.Inode == nil || r.Pending || !sameButVersion(r.Inode, now) {
		return err
	}
	n := r.Inode
	old := ufs.Info{
		Name: n.Name, Size: n.Length, ModTime: time.UnixMilli(n.ModTime), Mode: fs.FileMode(n.Mode), Owner: n.Owner, Group: n.Group,
		Version: ufs.Version(n.Version),
	}
	if !comparer.Unchanged(ctx, path.Join(dir.Rel, now.Name), old, now) {
		asked.inVain.Add(1)
		return nil
	}
	asked.inVain.Add(-1)
	version, mode := string(now.Version), uint32(now.Mode.Perm())
	set := metastore.SetAttribute{Header: l.leader.Header(), Path: at, IfID: n.ID, Version: &version, FromSource: true}
	if mode != 0 {
		set.Mode = &mode
	}
	if now.Owner != "" {
		set.Owner, set.Group = &now.Owner, &now.Group
	}
	return look.Tell(ctx, func(settled func(string) bool) (err error) {
		if !settled(at) {
			_, err = l.leader.Propose(ctx, set, at)
		}
		return err
	})
}

// sameButVersion says whether only its version tells a file of the under file system from the one that is known.
func sameButVersion(n *metastore.Inode, now ufs.Info) bool {
	return !n.Dir && n.Persistence == metastore.Persisted && n.MountID == 0 && n.Length == now.Size && n.Version != "" && n.Version != string(now.Version)
}

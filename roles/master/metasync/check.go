package metasync

import (
	"context"
	"io/fs"
	"path"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/writeback"
	"goosefs/ufs"
	"goosefs/ufs/frozen"
	"goosefs/ufs/scheme"
)

// Check calls differs with each path, at r and below, that the namespace knows otherwise than its source has it. It changes nothing.
// What was never listed is not missed.
func (l *Syncer) Check(ctx context.Context, r metastore.Resolution, differs func(path string) error) error {
	switch {
	case frozen.IsSnapshot(r.Mount.UFS): // it is meant to differ
		return nil
	case !r.Inode.Dir:
		return l.checkFile(ctx, r, differs)
	}
	wrong := map[string]bool{} // directories, below which nothing is compared
	err := l.runPass(ctx, scope{path: r.Path}, func(p *pass) error {
		return p.check(ctx, func(pair entryPair, at string) error {
			if pair.Stored != nil && pair.Stored.Dir {
				wrong[at] = true
			}
			return differs(at)
		})
	})
	if err != nil && err != errNoDirectory && !Outdated(err) && (metastore.ErrnoOf(err) != syscall.ENOENT || !AwaitsKeys(l.store, r)) {
		return err
	}
	for n, err := range knownChildren(l.store, r.Inode.ID, "") {
		if err != nil || ctx.Err() != nil {
			return ctx.Err() // it was removed just now, or nobody waits any more
		}
		if at := metastore.ChildPath(r.Path, n.Name); n.Dir && !wrong[at] {
			below, err := l.store.Resolve(at)
			if err == nil && below.Inode != nil && below.Inode.Dir {
				err = l.Check(ctx, below, differs)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// check reports the differences in one directory that concern its names and bytes.
func (p *pass) check(ctx context.Context, differs func(pair entryPair, at string) error) error {
	var dir *listedDir
	return p.read(ctx, nil, func(ctx context.Context, page ufs.ListPage) error {
		if dir == nil {
			dir = p.enter(p.root, "")
		}
		rules := p.rules()
		for pair, err := range dir.pairs.Pairs(page) {
			if err != nil {
				return err
			}
			verdict, at := rules.Judge(pair), metastore.ChildPath(p.path, pair.Name())
			if verdict == entrySame || verdict == entryAdded && !p.root.Inode.ChildrenLoaded {
				continue
			}
			r, err := p.store.Resolve(at)
			switch {
			case err != nil || r.Pending || AwaitsKeys(p.store, r):
			case verdict != entryChanged || r.Inode == nil || !sameBytes(ctx, p.ufs, r, *pair.Listed):
				err = differs(pair, at)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func (l *Syncer) checkFile(ctx context.Context, r metastore.Resolution, differs func(string) error) error {
	if NotInUFS(*r.Inode) || r.Mount.ID == 0 || r.Pending {
		return nil
	}
	src, err := l.sources.Get(r.Mount)
	if err != nil {
		return err
	}
	same := false
	err = src.Call(ctx, func(ctx context.Context, u ufs.UFS) error {
		info, err := u.Stat(ctx, r.Rel)
		same = err == nil && sameBytes(ctx, u, r, info)
		return err
	})
	if same || err != nil && metastore.ErrnoOf(err) != syscall.ENOENT {
		return err
	}
	return differs(r.Path)
}

// sameBytes reports whether an entry is the known file or directory. An object of a bucket may only have got another token when its
// directory was moved.
func sameBytes(ctx context.Context, u ufs.UFS, r metastore.Resolution, now ufs.Info) bool {
	_, bucket := u.(ufs.Flat)
	comparer, able := u.(ufs.Comparer)
	old := ufs.Info{Size: r.Inode.Length, Version: ufs.Version(r.Inode.Version)}
	return EntryOf(now).Same(r.Inode) || bucket && able && sameButVersion(r.Inode, now) && comparer.Unchanged(ctx, r.Rel, old, now)
}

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
	mode, own := followedMode(dir.Mount, n, now)
	if mode == n.Mode {
		return nil
	}
	set := metastore.SetAttribute{Header: l.leader.Header(), Path: at, IfID: n.ID, Mode: &mode, FromSource: true, RemoveXattr: []string{OwnModeXattr}}
	if own&^mode != 0 {
		set.SetXattr, set.RemoveXattr = map[string][]byte{OwnModeXattr: strconv.AppendUint(nil, uint64(own), 8)}, nil
	}
	return look.Tell(ctx, func(settled func(string) bool) (err error) {
		if !settled(at) {
			_, err = l.leader.Propose(ctx, set, at)
		}
		return err
	})
}

// FollowTop gives the mount point of a local folder the rights of that folder, see [TopRights].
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
	head, has := l.leader.Header(), RightsOfTop(n)
	gets, taken := followedTop(has, unchangedTop(n, head.User, head.Group), folder)
	if gets == has {
		return nil
	}
	set := metastore.SetAttribute{Header: head, Path: m.Path, IfID: n.ID, FromSource: true, SetXattr: map[string][]byte{TopXattr: []byte(taken.String())}}
	if gets.Mode != has.Mode {
		set.Mode = &gets.Mode
	}
	if gets.Owner != has.Owner || gets.Group != has.Group {
		set.Owner, set.Group = &gets.Owner, &gets.Group
	}
	_, err = l.leader.Propose(ctx, set, m.Path)
	return err
}

package metasync

import (
	"context"
	"path"
	"strings"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/diff"
	"goosefs/roles/master/writeback"
	"goosefs/ufs"
)

// SyncKey compares the namespace with one key of a bucket, without a listing. key is its path, and ends in a slash for a directory's marker.
func (l *Syncer) SyncKey(ctx context.Context, key string) error {
	p, marker := strings.CutSuffix(key, "/")
	l.misses.drop(p)
	for range Tries {
		if err := l.trySyncKey(ctx, p, marker); !Outdated(err) {
			return err
		}
	}
	return ChangesTooOften("stat", p)
}

// affectedBy returns the highest path that a change of r's key can add, replace or remove. It is empty if the namespace says nothing about
// the key, or the source has no say.
func affectedBy(r metastore.Resolution) string {
	switch {
	case r.Mount.ID == 0 || r.Pending || r.Path == r.Mount.Path:
		return ""
	case r.Inode != nil || !r.Deepest.Dir:
		return r.DeepestPath
	case r.Deepest.ChildrenLoaded:
		return syncMissing.target(r)
	}
	return ""
}

// beingRead reports whether a lookup or a listing is under way that may bring an older state of r into the namespace. The listing ahead of a
// walk may go on for hours, so it counts only if the key would not be looked up. Otherwise that lookup overtakes it.
func (l *Syncer) beingRead(r metastore.Resolution) bool {
	tree := func(s scope) bool { return s.flat && (s.after == "" || affectedBy(r) == "") }
	for p := r.DeepestPath; ; p = path.Dir(p) {
		if l.loads.running(p, tree) {
			return true
		}
		if p == "/" {
			break
		}
	}
	directory := func(s scope) bool { return !s.flat }
	return l.loads.running(r.DeepestPath, directory) || l.loads.running(path.Dir(r.DeepestPath), directory) ||
		l.flights.underWay("stat "+r.DeepestPath, "stat "+syncMissing.target(r))
}

func (l *Syncer) trySyncKey(ctx context.Context, p string, marker bool) error {
	r, err := l.store.Resolve(p)
	if err != nil {
		return err
	}
	if l.beingRead(r) {
		return ErrHintsBusy
	}
	if r, err = l.store.Resolve(p); err != nil || affectedBy(r) == "" { // a listing may have ended just now
		return err
	}
	top := affectedBy(r)
	look, err := l.leader.Look(ctx, path.Dir(top))
	if err != nil {
		return err
	}
	defer look.End()
	if r, err = l.store.Resolve(p); err != nil || r.Pending {
		return err
	}
	succeeded := l.overtake(p)
	info, err := l.statKey(ctx, r, marker)
	switch errno := metastore.ErrnoOf(err); {
	case err == nil:
		err = l.enterKey(ctx, look, top, p, info)
	case errno == syscall.ENOENT:
		err = l.removeKey(ctx, look, r, marker)
	case errno == syscall.ENOTSUP:
		return l.SyncPath(ctx, top)
	case errno == syscall.EINVAL:
		return nil
	}
	if err == nil && !marker && (r.Inode == nil || !r.Inode.Dir) { // a key says nothing about a directory of its name
		succeeded()
	}
	return err
}

// statKey fails as [ufs.KeyReader.StatKey] does.
func (l *Syncer) statKey(ctx context.Context, r metastore.Resolution, marker bool) (info ufs.Info, err error) {
	src, err := l.sources.Get(r.Mount)
	if err != nil {
		return info, err
	}
	name := r.Rel
	if marker {
		name += "/"
	}
	err = src.Call(ctx, func(ctx context.Context, u ufs.UFS) (err error) {
		reader, able := u.(ufs.KeyReader)
		if !able {
			return syscall.ENOTSUP
		}
		began, attributed := time.Now(), false
		if info, attributed, err = reader.StatKey(ctx, name); err != nil || !attributed || r.Inode != nil && diff.EntryOf(info).Same(r.Inode) {
			return err
		}
		found := []ufs.Info{info}
		err = l.describe(ctx, u, description{dir: metastore.Resolution{Path: path.Dir(r.Path), Rel: ufs.Parent(r.Rel)}, began: began, lookup: true}, found)
		if info = found[0]; err == nil {
			err = info.Omitted
		}
		return err
	})
	return info, err
}

// enterKey loads the key at p, and the directories from top on that it implies. A known directory hides an object of its name.
func (l *Syncer) enterKey(ctx context.Context, look *writeback.Look, top, p string, info ufs.Info) error {
	if p != top {
		if err := l.enterKey(ctx, look, top, path.Dir(p), ufs.Info{Dir: true}); err != nil {
			return err
		}
	}
	info.Name = path.Base(p)
	known, err := l.store.Resolve(p)
	if err != nil || known.Inode != nil && (known.Inode.Dir || diff.EntryOf(info).Same(known.Inode)) {
		return err
	}
	return l.loadOne(ctx, look, p, metastore.LoadEntries{Entries: []metastore.Entry{diff.EntryOf(info)}})
}

// removeKey takes away what the namespace had of a key before it was found missing. Only a listing tells whether a directory that
// is empty afterwards still exists.
func (l *Syncer) removeKey(ctx context.Context, look *writeback.Look, r metastore.Resolution, marker bool) error {
	n, dir := r.Inode, r.Path
	if n == nil || n.Dir != marker || NotInUFS(*n) {
		return nil
	}
	if !marker {
		if err := l.loadOne(ctx, look, r.Path, metastore.LoadEntries{Gone: []metastore.Gone{{Name: n.Name, ID: n.ID}}}); err != nil {
			return err
		}
		dir = path.Dir(dir)
	}
	for ; dir != r.Mount.Path; dir = path.Dir(dir) {
		d, err := l.store.Resolve(dir)
		if err != nil || d.Inode == nil || d.Inode.Children > 0 || NotInUFS(*d.Inode) {
			return err
		}
		if err := l.SyncPath(ctx, dir); err != nil {
			return err
		}
	}
	return nil
}

// loadOne applies a command about one path to its directory.
func (l *Syncer) loadOne(ctx context.Context, look *writeback.Look, p string, c metastore.LoadEntries) error {
	parent, err := l.store.Resolve(path.Dir(p))
	if err != nil || parent.Inode == nil || !parent.Inode.Dir {
		return err
	}
	c.Header = l.leader.Header()
	return l.LoadEntries(ctx, look, parent, c, p)
}

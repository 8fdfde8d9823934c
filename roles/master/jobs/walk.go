package jobs

import (
	"context"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/paths"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/workers"
	"goosefs/ufs/link"

	"golang.org/x/sync/errgroup"
)

const (
	countAtOnce = 8    // directories
	listPage    = 1000 // entries that are read at once
)

// fileWalk goes through the files of a tree, and brings into the namespace what is not known of it, or has not been compared with
// the under file system since a time. It enters only the directories that the user of its context may list.
type fileWalk struct {
	*core.Core
	since       time.Time // zero: what is known is believed
	directories bool      // inOrder finds them, too
	links       bool      // inOrder finds followed links as links, and does not enter them
	list        string    // only these paths of the tree, see [metastore.JobOptions]
}

func (w fileWalk) maxAge() metasync.MaxAge {
	if w.since.IsZero() {
		return metasync.AnyAge
	}
	return max(metasync.AnyAge, metasync.MaxAge(w.Now().Sub(w.since)))
}

// look makes sure that the children of a directory are known. Where a mount begins, all that is below it may come in one listing.
func (w fileWalk) look(ctx context.Context, p string, begins bool) (metastore.Resolution, error) {
	if err := w.Rights.Check(ctx, access.List, p); err != nil {
		return metastore.Resolution{}, err
	}
	if begins && w.Rights.Check(ctx, access.ListTree, p) == nil {
		if _, err := w.Metadata.LoadTree(ctx, p, w.maxAge()); err != nil {
			return metastore.Resolution{}, err
		}
	}
	r, err := w.Metadata.Prepare(ctx, p, w.maxAge())
	if err == nil && r.Inode == nil {
		err = r.Absent("list")
	}
	return r, err
}

// eachChild calls do for the children of a directory whose names come after the given one, in their order.
func (w fileWalk) eachChild(ctx context.Context, dir int64, after string, do func(n *metastore.Inode) error) error {
	for {
		page, err := w.Store.List(dir, after, listPage)
		if err != nil || len(page) == 0 {
			return err
		}
		for i := range page {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if err := do(&page[i]); err != nil {
				return err
			}
		}
		after = page[len(page)-1].Name
	}
}

// foundFile is a file of a walk, or a directory; with an error, one that cannot be listed.
type foundFile struct {
	dir   metastore.Resolution
	path  string
	inode metastore.Inode
	err   error
}

// inOrder calls do for the files at and below p that come after cursor, in the order of the tree.
func (w fileWalk) inOrder(ctx context.Context, p, cursor string, do func(foundFile) error) error {
	if w.list != "" {
		return w.listed(ctx, p, cursor, do)
	}
	r, err := w.Metadata.Stat(ctx, p, w.maxAge())
	if err != nil {
		return err
	}
	if r.Inode == nil && cursor != "" {
		return nil // it was there: somebody removed it, or the job itself did
	}
	if r.Inode == nil {
		return r.Absent("load")
	}
	if r.Inode = w.shown(r.Inode, r.Path, r.Mount); r.Inode.Dir {
		if w.directories && (cursor == "" || cursor == r.Path) {
			if err := do(foundFile{path: r.Path, inode: *r.Inode}); err != nil {
				return err
			}
		}
		return w.below(ctx, r.Path, strings.Trim(strings.TrimPrefix(cursor, r.Path), "/"), true, do)
	}
	if cursor != "" {
		return nil
	}
	dir := r
	dir.Rel = parentOf(r.Rel)
	return do(foundFile{dir: dir, path: r.Path, inode: *r.Inode})
}

// shown returns an inode at a path as the walk finds it.
func (w fileWalk) shown(n *metastore.Inode, p string, m metastore.Mount) *metastore.Inode {
	if !w.links || n.FollowedLink == "" {
		return n
	}
	link := *n
	if link.Symlink = n.FollowedLink; path.IsAbs(link.Symlink) {
		link.Symlink, _ = filepath.Rel(path.Dir(p), path.Join(m.Path, link.Symlink)) // both are absolute
	}
	link.Dir, link.Length = false, int64(len(link.Symlink))
	return &link
}

func parentOf(rel string) string {
	if i := strings.LastIndexByte(rel, '/'); i >= 0 {
		return rel[:i]
	}
	return ""
}

// below goes through what is below a directory; rest is the cursor's name in it, if the cursor is there.
func (w fileWalk) below(ctx context.Context, p, rest string, begins bool, do func(foundFile) error) error {
	r, err := w.look(ctx, p, begins)
	if err != nil {
		if ctx.Err() != nil {
			return err
		}
		if metastore.IsGone(err) {
			return nil // it went away meanwhile
		}
		return do(foundFile{path: p, err: err})
	}
	if !r.Inode.Dir {
		return nil
	}
	after, deeper, _ := strings.Cut(rest, "/")
	if deeper != "" {
		if n, err := w.Store.Resolve(path.Join(p, after)); err == nil && n.Inode != nil && n.Inode.Dir {
			if err := w.below(ctx, path.Join(p, after), deeper, n.Inode.MountID != 0, do); err != nil {
				return err
			}
		}
	}
	err = w.eachChild(ctx, r.Inode.ID, after, func(n *metastore.Inode) error {
		if n = w.shown(n, path.Join(p, n.Name), r.Mount); n.Dir && w.directories {
			if err := do(foundFile{dir: r, path: path.Join(p, n.Name), inode: *n}); err != nil {
				return err
			}
		}
		if n.Dir {
			return w.below(ctx, path.Join(p, n.Name), "", n.MountID != 0, do)
		}
		return do(foundFile{dir: r, path: path.Join(p, n.Name), inode: *n})
	})
	if metastore.IsGone(err) {
		return nil
	}
	return err
}

// count adds up the files at and below p, many directories at once. What cannot be listed is left out.
func (w fileWalk) count(ctx context.Context, p string, files, bytes *atomic.Int64) error {
	add := func(n *metastore.Inode) {
		if loadable(n) {
			files.Add(1)
			bytes.Add(n.Length)
		}
	}
	if w.list != "" {
		return w.listed(ctx, p, "", func(f foundFile) error {
			add(&f.inode)
			return nil
		})
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(countAtOnce)
	var list func(p string, begins bool) error
	list = func(p string, begins bool) error {
		r, err := w.look(ctx, p, begins)
		if err != nil {
			return ctx.Err()
		}
		if !r.Inode.Dir {
			add(r.Inode)
			return nil
		}
		err = w.eachChild(ctx, r.Inode.ID, "", func(n *metastore.Inode) error {
			if !n.Dir {
				add(n)
				return nil
			}
			at, begins := path.Join(p, n.Name), n.MountID != 0
			if group.TryGo(func() error { return list(at, begins) }) {
				return nil
			}
			return list(at, begins)
		})
		if metastore.IsGone(err) {
			return nil
		}
		return err
	}
	group.Go(func() error { return list(p, true) })
	return group.Wait()
}

// loadable says whether a file has bytes of its own that a load is about.
func loadable(n *metastore.Inode) bool { return !n.Dir && n.Symlink == "" && n.Completed }

// AnyStored reports whether match holds for a file at or below p whose bytes workers can fetch. A tree that is gone has none.
func (s *Service) AnyStored(ctx context.Context, p string, match func(p string, n *metastore.Inode) bool) (found bool, err error) {
	err = fileWalk{Core: s.Core}.inOrder(ctx, p, "", func(f foundFile) error {
		if found = f.err == nil && loadable(&f.inode) && fetchable(f) && match(f.path, &f.inode); found {
			return fs.SkipAll
		}
		return nil
	})
	if found || metastore.IsGone(err) {
		return found, nil
	}
	return false, err
}

const (
	listFrom = 32 // listed paths of one page in a directory, for which that is listed and they are not looked up one by one
)

// selectedHosts are those that the job is for.
func (l *treeJob) selectedHosts() workers.Hosts {
	return strings.FieldsFunc(l.job.Options.Hosts, func(r rune) bool { return r == ',' })
}

// checkSelection refuses a list that is malformed, and hosts without a worker.
func (s *Service) checkSelection(root string, only *clusterpb.LoadSelection) error {
	refuse := func(errno syscall.Errno, format string, args ...any) error {
		return &metastore.Error{Text: fmt.Sprintf(format, args...), Err: metastore.PathError("load", root, errno)}
	}
	for _, host := range only.GetHosts() {
		if found, _ := s.Workers.LoadersOn(workers.Hosts{host}); len(found) == 0 {
			return refuse(syscall.ENOENT, "no live worker is on the host %q; goosefs fsadmin report capacity lists them", host)
		}
	}
	if len(only.GetList()) == 0 {
		return nil
	}
	for _, err := range paths.DecodeList(string(only.GetList()), root) {
		if err != nil {
			return refuse(syscall.EINVAL, "%v", err)
		}
	}
	return nil
}

// listed is [fileWalk.inOrder] for the paths of a list. One that cannot be loaded is found with its error.
func (w fileWalk) listed(ctx context.Context, root, cursor string, do func(foundFile) error) error {
	var page []string
	for p, err := range paths.DecodeList(w.list, root) {
		if err != nil {
			return err
		}
		if paths.Compare(p, cursor) > 0 || p != cursor && paths.Within(cursor, p) {
			page = append(page, p)
		}
		if len(page) == listPage {
			if err := w.listedPage(ctx, page, cursor, do); err != nil {
				return err
			}
			page = page[:0]
		}
	}
	return w.listedPage(ctx, page, cursor, do)
}

func (w fileWalk) listedPage(ctx context.Context, paths []string, cursor string, do func(foundFile) error) (err error) {
	for _, f := range w.lookUp(ctx, paths) {
		switch rest, within := strings.CutPrefix(cursor, strings.TrimSuffix(f.path, "/")+"/"); {
		case ctx.Err() != nil:
			err = ctx.Err()
		case !f.inode.Dir:
			err = do(f)
		case within:
			err = w.below(ctx, f.path, rest, true, do)
		default:
			err = w.below(ctx, f.path, "", true, do)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// lookUp finds paths, many at once.
func (w fileWalk) lookUp(ctx context.Context, paths []string) []foundFile {
	var group errgroup.Group
	group.SetLimit(link.MaxRequests)
	siblings := make(map[string]int)
	for _, p := range paths {
		dir := path.Dir(p)
		if siblings[dir]++; siblings[dir] == listFrom {
			group.Go(func() error {
				_, err := w.look(ctx, dir, false)
				return err
			})
		}
	}
	_ = group.Wait() // a file may be readable in a directory that cannot be listed
	found := make([]foundFile, len(paths))
	for i, p := range paths {
		group.Go(func() error {
			found[i] = w.lookUpOne(ctx, p)
			return nil
		})
	}
	_ = group.Wait()
	return found
}

func (w fileWalk) lookUpOne(ctx context.Context, p string) foundFile {
	if err := w.Rights.Check(ctx, access.Read, p); err != nil {
		return foundFile{path: p, err: err}
	}
	r, err := w.Metadata.Stat(ctx, p, w.maxAge())
	switch {
	case err != nil:
		return foundFile{path: p, err: err}
	case r.Inode == nil:
		return foundFile{path: p, err: r.Absent("load")}
	case r.Inode.Symlink != "":
		return foundFile{path: p, err: core.LinkError("load", p, r.Inode.Symlink)}
	}
	r.Rel = parentOf(r.Rel)
	return foundFile{dir: r, path: p, inode: *r.Inode}
}

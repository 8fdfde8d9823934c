package jobs

import (
	"context"
	"fmt"
	"path"
	"strings"
	"syscall"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/paths"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/core"
	"goosefs/roles/master/workers"
	"goosefs/ufs/link"

	"golang.org/x/sync/errgroup"
)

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

package snapshots

import (
	"context"
	"path"
	"slices"
	"strings"
	"syscall"

	"goosefs/metastore"
	"goosefs/ufs"
)

// find looks in a directory of a source for the items that have bytes, and calls found for each. See [ufs.Versioner] for unversioned.
func (s *Service) find(ctx context.Context, source metastore.Mount, dir string, items []item, found func(*item, ufs.Sought)) (unversioned string, err error) {
	var sought []*item
	for i := range items {
		if items[i].hasBytes() {
			sought = append(sought, &items[i])
		}
	}
	slices.SortFunc(sought, func(a, b *item) int { return strings.Compare(a.Path, b.Path) })
	files := make([]ufs.Sought, len(sought))
	for i, it := range sought {
		files[i].Object = ufs.Object{Name: path.Join(dir, it.Path), Version: ufs.Version(it.Version)}
	}
	err = s.Leader.Read(ctx, source, func(ctx context.Context, u ufs.UFS) (err error) {
		if versioner, able := u.(ufs.Versioner); able {
			unversioned, err = versioner.FindVersions(ctx, dir, files)
			return err
		}
		unversioned = "the source keeps no old versions"
		return findCurrent(ctx, u, files)
	})
	if err != nil {
		return "", err
	}
	for i, it := range sought {
		found(it, files[i])
	}
	return unversioned, nil
}

// findCurrent lists the directories of some files. Where a listing shows another version, it reads a byte: that may be a new name for
// the same bytes.
func findCurrent(ctx context.Context, u ufs.UFS, files []ufs.Sought) error {
	dirs := map[string]map[string]*ufs.Sought{}
	for i, f := range files {
		dir := ufs.Parent(f.Name)
		if dirs[dir] == nil {
			dirs[dir] = map[string]*ufs.Sought{}
		}
		dirs[dir][ufs.Base(f.Name)] = &files[i]
	}
	for dir, names := range dirs {
		var doubtful []*ufs.Sought
		for info, err := range u.List(ctx, dir) {
			if err != nil && !gone(err) {
				return err
			}
			f := names[info.Name]
			if f == nil || info.Dir {
				continue
			}
			if f.Readable = info.Version == f.Version; !f.Readable {
				doubtful = append(doubtful, f)
			}
		}
		for _, f := range doubtful {
			err := readByte(ctx, u, f.Object)
			if f.Readable = err == nil; err != nil && !gone(err) && !ufs.Refused(err) {
				return err
			}
		}
	}
	return nil
}

func readByte(ctx context.Context, u ufs.UFS, o ufs.Object) error {
	r, err := u.Open(ctx, o.Name, o.Version, 0, 1)
	if err != nil {
		return err
	}
	defer r.Close()
	if n, err := r.Read(make([]byte, 1)); n == 0 {
		return err
	}
	return nil
}

func gone(err error) bool {
	errno := ufs.Errno(err)
	return errno == syscall.ENOENT || errno == syscall.ENOTDIR || errno == syscall.ESTALE
}

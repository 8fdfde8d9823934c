package file

import (
	"context"
	"io/fs"
	"syscall"

	"goosefs/ufs"

	"golang.org/x/sys/unix"
)

// RemoveFiles implements [ufs.Changer].
func (u *UFS) RemoveFiles(ctx context.Context, files []ufs.Object) []error {
	names := make([]string, len(files))
	for i, o := range files {
		names[i] = o.Name
	}
	removed := make([]bool, len(files))
	errs := u.removeAll(ctx, names, func(root *tree, i int, name string, found fs.FileInfo) error {
		if !u.is(root, name, found, files[i].Version) {
			return syscall.ESTALE
		}
		err := unlink(root, name, 0)
		removed[i] = err == nil
		return err
	})
	for i, o := range files {
		if o.Strict && !removed[i] && errs[i] == nil {
			errs[i] = u.explain("remove", o.Name, syscall.ENOENT)
		}
	}
	return errs
}

// RemoveDirs implements [ufs.Changer]. A link to a folder is removed as a link.
func (u *UFS) RemoveDirs(ctx context.Context, names []string) []error {
	return u.removeAll(ctx, names, func(root *tree, _ int, name string, found fs.FileInfo) error {
		if _, target := u.follow(root, name, found); !target.IsDir() {
			return nil
		}
		if isLink(found) {
			return unlink(root, name, 0)
		}
		if err := unlink(root, name, unix.AT_REMOVEDIR); err != syscall.EEXIST {
			return err
		}
		return syscall.ENOTEMPTY
	})
}

// removeAll calls remove for each name that is there, and then flushes each of their folders once.
func (u *UFS) removeAll(ctx context.Context, names []string, remove func(root *tree, i int, name string, found fs.FileInfo) error) []error {
	errs := make([]error, len(names))
	for i, name := range names {
		errs[i] = u.change(ctx, "remove", name, func(root *tree, name string) error {
			found, err := look(root, name)
			if found != nil {
				err = remove(root, i, name, found)
			}
			if missing(err) {
				return nil
			}
			return err
		})
	}
	flushed := map[string]error{}
	for i, name := range names {
		if errs[i] != nil {
			continue
		}
		if _, done := flushed[ufs.Parent(name)]; !done {
			flushed[ufs.Parent(name)] = u.change(context.WithoutCancel(ctx), "remove", name, func(root *tree, name string) error {
				if err := syncParent(root, name); !missing(err) {
					return err
				}
				return nil
			})
		}
		errs[i] = flushed[ufs.Parent(name)]
	}
	return errs
}

// unlink removes a file or, with AT_REMOVEDIR, a folder, but never the one in place of the other.
func unlink(root *tree, name string, flags int) error {
	dir, err := root.Open(localParent(name))
	if err != nil {
		return err
	}
	defer dir.Close()
	return unix.Unlinkat(int(dir.Fd()), ufs.Base(name), flags)
}

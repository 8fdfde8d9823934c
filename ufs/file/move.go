package file

import (
	"context"
	"io/fs"
	"os"
	"syscall"

	"goosefs/ufs"

	"golang.org/x/sys/unix"
)

// Copies implements [ufs.Changer].
func (u *UFS) Copies() bool { return false }

// MoveFile implements [ufs.Changer].
func (u *UFS) MoveFile(ctx context.Context, from, to ufs.Object) (info ufs.Info, err error) {
	const op = "rename"
	if to.Name, err = u.cleanTarget(op, to.Name); err != nil {
		return info, err
	}
	err = u.change(ctx, op, from.Name, func(root *tree, name string) error {
		fresh := u.resolved(root, to.Name)
		source, err := look(root, name)
		if err != nil {
			return err
		}
		target, err := look(root, fresh)
		if err != nil {
			return err
		}
		ours := source != nil && u.is(root, name, source, from.Version)
		switch {
		case !ours && target != nil && u.is(root, fresh, target, from.Version):
			info, _ = u.moved(root, fresh, from.Version)
			return syncParent(root, fresh)
		case source == nil:
			return syscall.ENOENT
		case !ours:
			return syscall.ESTALE
		case name == fresh:
			return syscall.EINVAL
		case target != nil && !u.is(root, fresh, target, to.Version):
			return &os.PathError{Op: op, Path: u.path(to.Name), Err: &ufs.Reason{Errno: syscall.EEXIST}}
		}
		before := source
		if !u.equal(versionOf(source), from.Version) {
			_, before = u.follow(root, name, source)
		}
		switch {
		case target == nil:
			if err = makeDirs(root, ufs.Parent(fresh), 0o755); err == nil {
				err = renameIn(root, name, fresh, unix.RENAME_NOREPLACE)
			}
		case os.SameFile(source, target): // two names of one file, which a rename leaves alone
			if err = root.Remove(name); err == nil {
				err = syncParent(root, name)
			}
		default:
			if err = u.succeedMoved(root, name, source, fresh, to.Version); err == nil {
				err = renameIn(root, name, fresh, 0)
			}
		}
		if err == nil {
			info = u.describeMoved(root, fresh, before)
		}
		return err
	})
	return info, err
}

// Moved tells what a file of version v is called at its new name.
func (u *UFS) Moved(ctx context.Context, to string, v ufs.Version) (info ufs.Info, err error) {
	err = u.change(ctx, "rename", to, func(root *tree, name string) (err error) {
		info, err = u.moved(root, name, v)
		return err
	})
	return info, err
}

func (u *UFS) moved(root *tree, name string, v ufs.Version) (ufs.Info, error) {
	found, err := root.Lstat(name)
	if err != nil {
		return ufs.Info{}, err
	}
	if !u.is(root, name, found, v) {
		return ufs.Info{}, &ufs.Reason{Errno: syscall.ESTALE, Text: "the file changed"}
	}
	if !u.equal(versionOf(found), v) {
		_, found = u.follow(root, name, found)
	}
	return u.describeEntry(name, found), nil
}

// MoveDir implements [ufs.Changer].
func (u *UFS) MoveDir(ctx context.Context, from, to string, step ufs.Step) error {
	const op = "rename"
	to, err := u.cleanTarget(op, to)
	if err != nil {
		return err
	}
	if err := step.Report(0); err != nil {
		return err
	}
	return u.change(ctx, op, from, func(root *tree, name string) error {
		fresh := u.resolved(root, to)
		source, err := look(root, name)
		if err != nil {
			return err
		}
		if source == nil {
			if target, err := look(root, fresh); err != nil {
				return err
			} else if target == nil || !target.IsDir() && !isLink(target) {
				return syscall.ENOENT
			}
			return syncParent(root, fresh)
		}
		if _, found := u.follow(root, name, source); !found.IsDir() {
			return syscall.ESTALE
		}
		if err := makeDirs(root, ufs.Parent(fresh), 0o755); err != nil {
			return err
		}
		var flags uint // a folder takes the place of an empty folder only, a link that of any file
		if isLink(source) {
			flags = unix.RENAME_NOREPLACE
		}
		err = renameIn(root, name, fresh, flags)
		if errno := ufs.Errno(err); errno == syscall.ENOTEMPTY || errno == syscall.ENOTDIR || errno == syscall.EEXIST {
			return &os.PathError{Op: op, Path: u.path(to), Err: &ufs.Reason{Errno: syscall.EEXIST}}
		}
		return err
	})
}

// RemoveMoved implements [ufs.Changer].
func (u *UFS) RemoveMoved(context.Context, string, string, ufs.Step) (int, error) { return 0, nil }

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

// Remove removes a file, a link, or an empty folder. Remains of unfinished objects
// do not keep a folder from being empty: nobody can see them.
func (u *UFS) Remove(ctx context.Context, name string) error {
	const op = "remove"
	name, err := u.cleanTarget(op, name)
	if err != nil {
		return err
	}
	return u.within(ctx, op, name, func(root *tree, local string) error {
		err := root.Remove(local)
		if ufs.Errno(err) == syscall.ENOTEMPTY && removeTemps(root, local) {
			err = root.Remove(local)
		}
		if err != nil {
			return err
		}
		return syncParent(root, name)
	})
}

// removeTemps empties a folder that holds nothing but unfinished objects; false if it holds more.
func removeTemps(root *tree, local string) bool {
	dir, err := root.Open(local)
	if err != nil {
		return false
	}
	defer dir.Close()
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return false
	}
	for _, name := range names {
		if !unfinished(name) {
			return false
		}
	}
	for _, name := range names {
		if root.Remove(local+"/"+name) != nil {
			return false
		}
	}
	return true
}

// renameIn renames with the flags of renameat2, and flushes the folders.
func renameIn(root *tree, from, to string, flags uint) error {
	if err := renameUnsynced(root, from, to, flags); err != nil {
		return err
	}
	return syncRename(root, from, to)
}

func syncRename(root *tree, from, to string) error {
	if err := syncParent(root, to); err != nil || ufs.Parent(from) == ufs.Parent(to) {
		return err
	}
	return syncParent(root, from)
}

func renameUnsynced(root *tree, from, to string, flags uint) error {
	err := root.Rename(from, to, flags)
	if flags == unix.RENAME_NOREPLACE && (err == unix.EINVAL || err == unix.ENOSYS) {
		err = renameSlowly(root, from, to, err)
	}
	return err
}

// renameSlowly is for file systems without RENAME_NOREPLACE, which say EINVAL to it
// as they do to moving a folder into itself.
func renameSlowly(root *tree, from, to string, why error) error {
	if len(to) > len(from) && to[:len(from)] == from && to[len(from)] == '/' {
		return why
	}
	if _, err := root.Lstat(from); err != nil {
		return err
	}
	if _, err := root.Lstat(to); err == nil {
		return syscall.EEXIST
	} else if ufs.Errno(err) != syscall.ENOENT {
		return err
	}
	return root.Rename(from, to, 0)
}

// cleanTarget is clean for a name that is to be changed: the base is not.
func (u *UFS) cleanTarget(op, name string) (string, error) {
	name, err := u.clean(op, name)
	if err == nil && name == "" {
		err = &fs.PathError{Op: op, Path: u.base, Err: syscall.EBUSY}
	}
	return name, err
}

func localParent(name string) string {
	if parent := ufs.Parent(name); parent != "" {
		return parent
	}
	return "."
}

func syncParent(root *tree, name string) error {
	dir, err := root.Open(localParent(name))
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}

package file

import (
	"context"
	"io/fs"
	"syscall"

	"goosefs/ufs"

	"golang.org/x/sys/unix"
)

// Create implements [ufs.UFS].
func (u *UFS) Create(ctx context.Context, name string, mode fs.FileMode) (ufs.Writer, error) {
	return ufs.CreateSource{Changer: u, Stat: u.Stat, Path: u.path}.Create(ctx, name, mode)
}

// Mkdir makes a folder.
func (u *UFS) Mkdir(ctx context.Context, name string, mode fs.FileMode) error {
	const op = "mkdir"
	name, err := u.cleanTarget(op, name)
	if err != nil {
		return err
	}
	return u.within(ctx, op, name, func(root *tree, local string) error {
		if err := root.Mkdir(local, mode.Perm()); err != nil {
			return err
		}
		if err := setPermissions(root, local, mode); err != nil { // whatever the umask
			return err
		}
		return syncParent(root, name)
	})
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

// Rename moves a file, a link or a folder to a name that is free.
func (u *UFS) Rename(ctx context.Context, from, to string) error {
	return u.rename(ctx, from, to, unix.RENAME_NOREPLACE)
}

func (u *UFS) rename(ctx context.Context, from, to string, flags uint) error {
	const op = "rename"
	from, err := u.cleanTarget(op, from)
	if err != nil {
		return err
	}
	to, err = u.cleanTarget(op, to)
	if err != nil {
		return err
	}
	return u.within(ctx, op, from, func(root *tree, _ string) error { return renameIn(root, from, to, flags) })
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

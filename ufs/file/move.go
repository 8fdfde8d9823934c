package file

import (
	"context"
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

package file

import (
	"context"
	"io"
	"io/fs"
	"os"
	"syscall"

	"goosefs/ufs"

	"golang.org/x/sys/unix"
)

// KeepsOwners implements [ufs.Chowner].
func (u *UFS) KeepsOwners() bool { return u.root }

// Chown implements [ufs.Chowner]. A link that is named by its own version is changed itself.
func (u *UFS) Chown(ctx context.Context, o ufs.Object, owner ufs.Owner) error {
	return u.change(ctx, "chown", o.Name, func(root *tree, name string) error {
		found, err := root.Lstat(name)
		if err != nil {
			return err
		}
		if !u.equal(versionOf(found), o.Version) {
			name, found = u.follow(root, name, found)
		}
		if found.IsDir() != (o.Version == "") || !found.IsDir() && !u.equal(versionOf(found), o.Version) {
			return syscall.ESTALE
		}
		return u.give(root, name, found, owner)
	})
}

// differs reports whether a file is to be given to an owner.
func (u *UFS) differs(found fs.FileInfo, owner ufs.Owner) bool {
	if !u.root {
		return false
	}
	uid, gid := u.owners.ids(owner)
	has := found.Sys().(*syscall.Stat_t)
	return uid >= 0 && uid != int(has.Uid) || gid >= 0 && gid != int(has.Gid)
}

// give changes the owner of the file that was found, and of no other that has taken its name since. It follows no link.
func (u *UFS) give(root *tree, name string, found fs.FileInfo, owner ufs.Owner) error {
	if !u.differs(found, owner) {
		return nil
	}
	return root.at(name, false, func(s spot) error {
		return s.withFolder(func(dir int) error {
			fd, err := unix.Openat(dir, s.name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
			if err != nil {
				return err
			}
			f := os.NewFile(uintptr(fd), name)
			defer f.Close()
			if now, err := f.Stat(); err != nil {
				return err
			} else if !u.sameFile(now, found) {
				return errReplaced
			}
			return u.chown(f, owner)
		})
	})
}

func (u *UFS) chown(f *os.File, owner ufs.Owner) error {
	uid, gid := u.owners.ids(owner)
	switch err := unix.Fchownat(int(f.Fd()), "", uid, gid, unix.AT_EMPTY_PATH); err {
	case unix.EPERM, unix.EINVAL, unix.EOPNOTSUPP, unix.ENOSYS: // NFS squashes root, a user namespace lacks the id, or files have no owners
		u.warn("a file cannot be given to its owner", "folder", u.base, "user", owner.User, "group", owner.Group, "err", err)
		return nil
	default:
		return err
	}
}

// giveNew is give for a directory or link that this process has just made. Whoever may write its folder could have put another in its place.
func (u *UFS) giveNew(root *tree, name string, made fs.FileInfo, owner ufs.Owner) error {
	if !u.differs(made, owner) || made.Sys().(*syscall.Stat_t).Uid != 0 {
		return nil
	}
	if !made.IsDir() {
		if !isLink(made) {
			return errReplaced
		}
		return u.give(root, name, made, owner)
	}
	dir, err := u.openSame(root, name, os.O_RDONLY|syscall.O_DIRECTORY, made)
	if err != nil {
		return err
	}
	defer dir.Close()
	if _, err := dir.Readdirnames(1); err != io.EOF {
		return err
	}
	return u.chown(dir, owner)
}

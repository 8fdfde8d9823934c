package file

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/host"
	"goosefs/internal/rights"
	"goosefs/ufs"

	"golang.org/x/sys/unix"
)

// owners turns ids into names, each looked up once. An id without a name is its digits.
type owners struct {
	users, groups sync.Map // uint32 → string
	uids, gids    sync.Map // string → knownID
}

func (o *owners) user(id uint32) string {
	return remember(&o.users, id, host.UserName)
}

func (o *owners) group(id uint32) string {
	return remember(&o.groups, id, host.GroupName)
}

func remember(known *sync.Map, id uint32, look func(string) (string, error)) string {
	if name, ok := known.Load(id); ok {
		return name.(string)
	}
	digits := strconv.FormatUint(uint64(id), 10)
	name, err := look(digits)
	if err != nil || name == "" {
		name = digits
	}
	known.Store(id, name)
	return name
}

// knownID is the id of a name for a while: users come and go.
type knownID struct {
	id    int
	until time.Time
}

// ids returns the numbers of an owner, as chown takes them: -1 for a name that this host does not know.
func (o *owners) ids(owner ufs.Owner) (uid, gid int) {
	return idOf(&o.uids, owner.User, host.UserID), idOf(&o.gids, owner.Group, host.GroupID)
}

func idOf(known *sync.Map, name string, look func(string) (string, error)) int {
	if name == "" {
		return -1
	}
	if k, ok := known.Load(name); ok && time.Now().Before(k.(knownID).until) {
		return k.(knownID).id
	}
	k := knownID{-1, time.Now().Add(time.Minute)}
	if id := host.AccountNumberOr(name, math.MaxUint32, look); id != math.MaxUint32 {
		k.id = int(id)
	}
	known.Store(name, k)
	return k.id
}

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

// setPermissions changes the permission bits of a file or folder. It keeps the sticky bit, and the set-group-ID bit, which a new folder
// inherits.
func setPermissions(root *tree, name string, mode fs.FileMode) error {
	found, err := root.Stat(name)
	if err != nil || found.Mode().Perm() == mode.Perm() { // any chmod clears set-group-ID for a user outside the group
		return err
	}
	mode = found.Mode()&(fs.ModeSetgid|fs.ModeSticky) | mode.Perm()
	err = root.Chmod(name, mode)
	if errors.Is(err, unix.EPERM) && mode&fs.ModeSetgid != 0 { // units stored by earlier releases have RestrictSUIDSGID
		err = root.Chmod(name, mode&^fs.ModeSetgid)
	}
	return err
}

// undoUmask gives a new folder the permissions that it was made with, except those that a default access control list withholds.
func undoUmask(root *tree, name string, made fs.FileInfo, mode fs.FileMode) error {
	if made.Mode().Perm() == mode {
		return nil
	}
	allowed, err := allowedIn(root, name) // it has inherited that list
	if err != nil {
		return err
	}
	return setPermissions(root, name, mode&allowed)
}

// dress gives the hidden file of a new one, which is private so far, its owner and then its permissions. As with open, it gets none that the
// default access control list of its folder withholds. staged describes f.
func (u *UFS) dress(root *tree, f *os.File, hidden string, staged fs.FileInfo, d ufs.Draft) error {
	if u.differs(staged, d.Owner) {
		if err := u.chown(f, d.Owner); err != nil {
			return err
		}
	}
	allowed, err := allowedIn(root, ufs.Parent(hidden))
	if err != nil {
		return err
	}
	if d.Over != "" && !d.AfterRemoval {
		if kept, err := u.succeed(root, f, d.Name, d.Over, d.Mode.Perm(), fs.ModePerm); kept || err != nil {
			return err
		}
	}
	return f.Chmod(d.Mode.Perm() & allowed)
}

// dressNamed is dress for a file that is not open.
func (u *UFS) dressNamed(root *tree, hidden string, staged fs.FileInfo, d ufs.Draft) error {
	f, err := u.openSame(root, hidden, os.O_RDONLY, staged)
	if ufs.Errno(err) == syscall.EACCES {
		return nil // an earlier try has set its permissions
	} else if err != nil {
		return err
	}
	defer f.Close()
	return u.dress(root, f, hidden, staged, d)
}

// allowedIn returns the permissions that the default access control list of a folder leaves to new files.
func allowedIn(root *tree, dir string) (fs.FileMode, error) {
	allowed, err := rights.HostAllowed(filepath.Join(root.root.Name(), dir))
	if err != unix.ENAMETOOLONG {
		return allowed, err
	}
	f, err := root.OpenFile(dir, unix.O_PATH, 0)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return rights.HostAllowed("/proc/self/fd/" + strconv.Itoa(int(f.Fd())))
}

// succeed gives a file the access control list and the mode of the one that it is to replace, if it has the owner and the group of that, and
// the mode that goosefs shows for it. Editors make such files, and cannot see the list. allowed is what may have narrowed the mode.
func (u *UFS) succeed(root *tree, f *os.File, name string, over ufs.Version, mode, allowed fs.FileMode) (kept bool, err error) {
	old, err := look(root, name)
	if err != nil || old == nil || !old.Mode().IsRegular() || !u.equal(versionOf(old), over) {
		return false, err
	}
	at := filepath.Join(u.base, name)
	if shown := rights.HostMode(at, old); mode != shown && mode != shown&allowed {
		return false, nil
	}
	fresh, err := f.Stat()
	if err != nil {
		return false, err
	}
	if a, b := old.Sys().(*syscall.Stat_t), fresh.Sys().(*syscall.Stat_t); a.Uid != b.Uid || a.Gid != b.Gid || names(fresh) > 1 {
		return false, nil
	}
	if list := rights.HostList(at); list != nil {
		err = unix.Fsetxattr(int(f.Fd()), rights.ACLXattr, list, 0)
	} else if err = unix.Fremovexattr(int(f.Fd()), rights.ACLXattr); err == unix.ENODATA || err == unix.EOPNOTSUPP {
		err = nil
	}
	if err != nil {
		return false, err
	}
	return true, changeMode(f, old.Mode().Perm())
}

// succeedMoved is succeed for a stored file, before its rename. One that this process may not change stays as it is.
func (u *UFS) succeedMoved(root *tree, from string, source fs.FileInfo, to string, over ufs.Version) error {
	if !source.Mode().IsRegular() {
		return nil
	}
	allowed, err := allowedIn(root, ufs.Parent(from))
	var f *os.File
	if err == nil {
		f, err = u.openSame(root, from, os.O_RDONLY, source)
	}
	if err == nil {
		defer f.Close()
		_, err = u.succeed(root, f, to, over, source.Mode().Perm(), allowed)
	}
	if errno := ufs.Errno(err); errno == syscall.EPERM || errno == syscall.EACCES {
		return nil
	}
	return err
}

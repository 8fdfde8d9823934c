package file

import (
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"goosefs/internal/rights"
	"goosefs/ufs"

	"golang.org/x/sys/unix"
)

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

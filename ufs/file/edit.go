package file

import (
	"bytes"
	"context"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"goosefs/ufs"

	"golang.org/x/sys/unix"
)

// edit gives the file that was found the bytes of a hidden one, and keeps all else. The hidden file takes its place in one step if it can be
// made its like. A file that has other names, or something that this process cannot give away, is written in place instead (overwrite.go).
func (u *UFS) edit(ctx context.Context, root *tree, hidden string, staged, found fs.FileInfo, d ufs.Draft) (ufs.Info, error) {
	if u.is(root, d.Name, found, d.Over) && !isLink(found) && names(found) == 1 {
		switch err := u.imitate(root, hidden, staged, found, d); ufs.Errno(err) {
		case 0:
			if err = u.proceed(ctx, d.Name); err == nil {
				err = u.exchange(root, hidden, d.Name, found, d.Strict)
			}
			if err != nil {
				return ufs.Info{}, err
			}
			return u.describeMoved(root, d.Name, staged), nil
		case syscall.EPERM, syscall.EACCES, syscall.EOPNOTSUPP, syscall.EINVAL: // EINVAL: an id that this user namespace lacks
		default:
			return ufs.Info{}, err
		}
	}
	return u.overwrite(ctx, root, hidden, staged, d)
}

func names(info fs.FileInfo) uint64 { return uint64(info.Sys().(*syscall.Stat_t).Nlink) }

// openSame opens a file that has been described before.
func (u *UFS) openSame(root *tree, name string, flags int, described fs.FileInfo) (*os.File, error) {
	f, err := root.OpenFile(name, flags|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	now, err := f.Stat()
	if err == nil && !u.sameFile(now, described) {
		err = errReplaced
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

func (u *UFS) sameFile(a, b fs.FileInfo) bool {
	return a.Mode().Type() == b.Mode().Type() && (u.inventsInodes || os.SameFile(a, b))
}

// imitate gives a hidden file of mode 600 the owner, group, extended attributes and mode of the one that it is to replace. Access control
// lists are among those attributes. No step opens it to anybody whom the original keeps out.
func (u *UFS) imitate(root *tree, hidden string, staged, found fs.FileInfo, d ufs.Draft) error {
	from, err := u.openSame(root, d.Name, os.O_RDONLY, found)
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := u.openSame(root, hidden, os.O_RDONLY, staged)
	if err != nil {
		return err
	}
	defer to.Close()
	if flagsOf(from) != flagsOf(to) {
		return syscall.EOPNOTSUPP
	}
	if want, has := found.Sys().(*syscall.Stat_t), staged.Sys().(*syscall.Stat_t); want.Uid != has.Uid || want.Gid != has.Gid {
		if err := to.Chown(int(want.Uid), int(want.Gid)); err != nil {
			return err
		}
	}
	if err := copyXattrs(from, to); err != nil {
		return err
	}
	if err := changeMode(to, editedMode(found.Mode(), d)); err != nil {
		return err
	}
	return to.Sync()
}

// editedMode is the mode of a file after an edit. The writer is not known here, so the set-ID bits go as for any user but root.
func editedMode(old fs.FileMode, d ufs.Draft) fs.FileMode {
	mode := old & (fs.ModePerm | fs.ModeSticky)
	if d.Chmod {
		mode = old&fs.ModeSticky | d.Mode.Perm()
	}
	if (old|mode)&0o010 == 0 { // then the bit gives no rights
		mode |= old & fs.ModeSetgid
	}
	return mode
}

// changeMode leaves alone a file that has the mode: chmod rewrites an access control list of NFS 4.
func changeMode(f *os.File, mode fs.FileMode) error {
	info, err := f.Stat()
	if err != nil || info.Mode() == mode {
		return err
	}
	return f.Chmod(mode)
}

// flagsOf returns the flags that chattr has set; 0 where the file system has none.
func flagsOf(f *os.File) uint32 {
	const chosen = 0x008000ff // linux/fs.h: from "secure deletion" to "no atime", and "no copy on write"
	flags, _ := unix.IoctlGetUint32(int(f.Fd()), unix.FS_IOC_GETFLAGS)
	return flags & chosen
}

// copyXattrs gives a file exactly the extended attributes of another. So it loses the list that it has inherited from its folder.
func copyXattrs(from, to *os.File) error {
	want, err := xattrsOf(from)
	if err != nil {
		return err
	}
	has, err := xattrsOf(to)
	if err != nil {
		return err
	}
	for name := range has {
		if _, stays := want[name]; !stays {
			if err := unix.Fremovexattr(int(to.Fd()), name); err != nil {
				return err
			}
		}
	}
	for _, lists := range []bool{false, true} { // a list may take away the right to set the others
		for name, value := range want {
			if old, found := has[name]; strings.HasPrefix(name, "system.") == lists && (!found || !bytes.Equal(old, value)) {
				if err := unix.Fsetxattr(int(to.Fd()), name, value, 0); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// xattrsOf returns the extended attributes that outlast a write.
func xattrsOf(f *os.File) (map[string][]byte, error) {
	const longest = 64 << 10 // of a value, and of all names: linux/limits.h
	buffer := make([]byte, longest)
	n, err := unix.Flistxattr(int(f.Fd()), buffer)
	if err == unix.EOPNOTSUPP {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	all := map[string][]byte{}
	for name := range strings.SplitSeq(string(buffer[:n]), "\x00") {
		switch name {
		case "", "security.capability", "security.ima", "security.evm":
			continue
		}
		switch n, err := unix.Fgetxattr(int(f.Fd()), name, buffer); err {
		case nil:
			all[name] = bytes.Clone(buffer[:n])
		case unix.ENODATA: // it has just been removed
		default:
			return nil, err
		}
	}
	return all, nil
}

// RefusesEdits implements [ufs.EditChecker].
func (u *UFS) RefusesEdits() bool { return os.Geteuid() != 0 }

// CheckEdit implements [ufs.EditChecker].
func (u *UFS) CheckEdit(ctx context.Context, name string) error {
	return u.change(ctx, "edit", name, func(root *tree, name string) error {
		found, err := root.Lstat(name)
		if err != nil {
			return err
		}
		if err := root.Access(localParent(name), unix.W_OK); err != nil {
			return &ufs.Reason{Errno: ufs.Errno(err), Text: "goosefs may not write to its folder, where it prepares each change"}
		}
		if !isLink(found) && names(found) == 1 && int(found.Sys().(*syscall.Stat_t).Uid) == os.Geteuid() {
			return nil // it is replaced, whatever its mode
		}
		name, _ = u.follow(root, name, found)
		if err := root.Access(name, unix.R_OK|unix.W_OK); err != nil {
			return &ufs.Reason{Errno: ufs.Errno(err), Text: "goosefs may not write the file, and a new one would lack its owner or its other names"}
		}
		return nil
	})
}

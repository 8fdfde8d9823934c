package csi

import (
	"errors"
	"io/fs"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// stagingSuffix makes the path beside a target at which a read-only volume is prepared.
const stagingSuffix = ".staging"

// bindSource is a file or directory of a mount, with all that has to be asked of the mount before it can be bound.
type bindSource struct {
	path  string
	dir   bool
	flags uintptr // of its mount; a remount clears those that it does not repeat
}

func sourceOf(fd int) (bindSource, error) {
	var file unix.Stat_t
	var mount unix.Statfs_t
	err := errors.Join(unix.Fstat(fd, &file), unix.Fstatfs(fd, &mount))
	return bindSource{
		path: "/proc/self/fd/" + strconv.Itoa(fd), dir: file.Mode&unix.S_IFMT == unix.S_IFDIR,
		flags: uintptr(mount.Flags) & (unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC), // statfs has the same bits
	}, err
}

// bind makes a target, and mounts the source on it.
func (s bindSource) bind(target string) error {
	var err error
	if s.dir {
		err = os.Mkdir(target, 0o755)
	} else {
		err = unix.Mknod(target, unix.S_IFREG|0o644, 0)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return unix.Mount(s.path, target, "", unix.MS_BIND, "")
}

// bindReadOnly takes two steps. A new mount propagates from the driver's container to the node, but a later change of its flags does not.
// So the target is bound from a mount that is read-only already.
func (s bindSource) bindReadOnly(target string) (err error) {
	staged := bindSource{path: target + stagingSuffix, dir: s.dir}
	if err := unstage(target); err != nil { // of a driver that was killed
		return err
	}
	defer func() { err = errors.Join(err, unstage(target)) }()
	if err := s.bind(staged.path); err != nil {
		return err
	}
	if err := unix.Mount("", staged.path, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY|s.flags, ""); err != nil {
		return err
	}
	return staged.bind(target)
}

// unstage removes the staging mount of a target, if there is one.
func unstage(target string) error {
	if err := hide(target + stagingSuffix); err != nil {
		return err
	}
	if err := os.Remove(target + stagingSuffix); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

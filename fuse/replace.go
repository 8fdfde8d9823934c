package fuse

import (
	"context"
	"fmt"
	"strings"
	"syscall"

	"goosefs/internal/proc"

	"golang.org/x/sys/unix"
)

// The dead mount of a process that was killed fails every request with ENOTCONN. Without any mount there is an empty folder:
// to a program that compares folders, all files were deleted. So the new mount is there before the dead one goes.

// replace mounts in place of a dead mount. Linux 6.5 puts the new one beneath it. Where that fails, as for users other than
// root, the folder is empty for as long as the mount itself takes.
func (a attachment) replace(o Options) (fd int, err error) {
	beneath := a.helper == ""
	if beneath {
		if fd, err = a.mountBeneath(o); err != nil {
			o.Log.Debug("cannot mount beneath the dead mount", "at", a.point, "err", err)
			beneath = false
		}
	}
	if err := a.detach(context.Background(), true); err != nil {
		if beneath {
			syscall.Close(fd)
		}
		return -1, &refusal{syscall.ENOTCONN, fmt.Sprintf("the mount there is dead and cannot be removed (%v); run as root: umount -l %s", err, a.point)}
	}
	if beneath {
		return fd, nil
	}
	return a.mount(o)
}

// moveMountBeneath is MOVE_MOUNT_BENEATH of linux/mount.h.
const moveMountBeneath = 0x200

// mountBeneath mounts as [attachment.mount] does, below what is mounted at the mount point.
func (a attachment) mountBeneath(o Options) (fd int, err error) {
	fd, err = syscall.Open("/dev/fuse", syscall.O_RDWR|syscall.O_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	defer func() {
		if err != nil {
			syscall.Close(fd)
		}
	}()
	mount, err := detachedMount(o, fd)
	if err != nil {
		return -1, err
	}
	defer unix.Close(mount)
	return fd, unix.MoveMount(mount, "", unix.AT_FDCWD, a.point, unix.MOVE_MOUNT_F_EMPTY_PATH|moveMountBeneath)
}

// detachedMount makes a mount that is at no path yet.
func detachedMount(o Options, device int) (mount int, err error) {
	config, err := unix.Fsopen("fuse", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return -1, err
	}
	defer unix.Close(config)
	flags, data := mountArguments(o, device, unix.Geteuid(), unix.Getegid())
	attributes := unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NODEV | unix.MOUNT_ATTR_NOATIME
	if flags&unix.MS_NOEXEC != 0 {
		attributes |= unix.MOUNT_ATTR_NOEXEC
	}
	if flags&unix.MS_RDONLY != 0 {
		attributes |= unix.MOUNT_ATTR_RDONLY
		data += ",ro"
	}
	for _, pair := range [][2]string{{"source", o.FsName}, {"subtype", subtype}} { // values that may hold a comma
		if err := unix.FsconfigSetString(config, pair[0], pair[1]); err != nil {
			return -1, fmt.Errorf("option %s: %w", pair[0], err)
		}
	}
	for option := range strings.SplitSeq(data, ",") {
		if key, value, ok := strings.Cut(option, "="); ok {
			err = unix.FsconfigSetString(config, key, value)
		} else {
			err = unix.FsconfigSetFlag(config, key)
		}
		if err != nil {
			return -1, fmt.Errorf("option %s: %w", option, err)
		}
	}
	if err := unix.FsconfigCreate(config); err != nil {
		return -1, err
	}
	return unix.Fsmount(config, unix.FSMOUNT_CLOEXEC, attributes)
}

// coversDeadMount says whether another mount of ours lies below the topmost one at a path.
func coversDeadMount(point string) bool {
	all, err := proc.Mounts()
	if err != nil {
		return false
	}
	var here []proc.Mount
	for _, m := range all {
		if m.Point == point {
			here = append(here, m)
		}
	}
	return len(here) > 1 && here[len(here)-2].Type == Type
}

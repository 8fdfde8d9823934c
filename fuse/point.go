package fuse

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"syscall"
	"time"

	"goosefs/internal/proc"

	"golang.org/x/sys/unix"
)

// A mount point is checked twice: at once, so that a mistake is reported without the masters, and again when they have answered. That can
// take minutes, in which others may mount or write there.

// checkPoint says why a mount point cannot be used.
func checkPoint(ctx context.Context, mountpoint string, o Options) (attachment, error) {
	if fd, handed := Descriptor(mountpoint); handed {
		return attachment{point: mountpoint}, CheckDescriptor(fd)
	}
	defer lockPoint(mountpoint)()
	return prepare(ctx, mountpoint, o)
}

// takePoint mounts if the mount point is still free, and returns the connection to the kernel.
func takePoint(ctx context.Context, point string, o Options) (fd int, err error) {
	if fd, handed := Descriptor(point); handed {
		return fd, nil
	}
	defer lockPoint(point)()
	at, err := prepare(context.WithoutCancel(ctx), point, o)
	if err != nil {
		return -1, err
	}
	return at.attach(o)
}

// prepare makes sure that the mount point can be used. The dead mount of an earlier process stays until attach replaces it.
// The caller holds the lock of the mount point.
func prepare(ctx context.Context, mountpoint string, o Options) (attachment, error) {
	for {
		s, err := inspectMountPoint(ctx, mountpoint, o)
		if err != nil {
			return attachment{}, err
		}
		at := attachment{point: s.point, helper: s.helper}
		if s.root {
			at.helper = ""
		}
		err = s.verdict()
		if !errors.Is(err, errDeadMount) {
			return at, err
		}
		if !coversDeadMount(s.point) {
			at.dead = true
			return at, s.checkPermission()
		}
		if err := at.detach(ctx, true); err != nil {
			return attachment{}, s.refuse(syscall.ENOTCONN, "the mount there is dead and cannot be removed (%v); run as root: umount -l %s", err, s.point)
		}
	}
}

// pointLockWait is longer than a process holds the lock of a mount point.
const pointLockWait = 2 * answersWithin

// lockPoint keeps other goosefs processes from changing a mount point between a check and what follows from it. The lock is the name of an
// abstract socket, so it needs no writable folder and ends with its process. Any user of the network namespace can take such a name. So
// that none can prevent a mount, it returns without the lock after pointLockWait, or if sockets are forbidden.
func lockPoint(mountpoint string) (unlock func()) {
	socket, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return func() {}
	}
	name := &unix.SockaddrUnix{Name: fmt.Sprintf("@goosefs-mount-%x", sha256.Sum256([]byte(proc.ResolvePoint(mountpoint))))}
	for end := time.Now().Add(pointLockWait); unix.Bind(socket, name) == unix.EADDRINUSE && time.Now().Before(end); {
		time.Sleep(10 * time.Millisecond)
	}
	return func() { unix.Close(socket) }
}

package fuse

import (
	"context"
	"io/fs"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The mount point /dev/fd/N says, as in libfuse, that a helper such as Apptainer has mounted, and that descriptor N is the connection. The
// helper has chosen the kernel's options, and unmounts. This process needs no rights, and may not even see the mount.

// Descriptor returns the N of a mount point /dev/fd/N.
func Descriptor(mountpoint string) (fd int, ok bool) {
	number, ok := strings.CutPrefix(mountpoint, "/dev/fd/")
	n, err := strconv.ParseUint(number, 10, 31)
	return int(n), ok && err == nil
}

// CheckDescriptor says why a descriptor is not the connection of a mount. It keeps the programs that this one starts from inheriting it.
func CheckDescriptor(fd int) error {
	refuse := func(errno syscall.Errno, why string) error {
		return &fs.PathError{Op: "mount", Path: "/dev/fd/" + strconv.Itoa(fd), Err: &refusal{errno,
			why + "; this mount point is for a helper that has mounted and passes /dev/fuse on, as apptainer --fusemount does"}}
	}
	const major, minor = 10, 229 // of /dev/fuse
	var st unix.Stat_t
	if unix.Fstat(fd, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFCHR || st.Rdev != unix.Mkdev(major, minor) {
		return refuse(syscall.EBADF, "the descriptor is not an open /dev/fuse")
	}
	if !connected(fd) {
		return refuse(syscall.ENOTCONN, "nothing is mounted with the descriptor")
	}
	syscall.CloseOnExec(fd)
	return unix.SetNonblock(fd, false)
}

func (a attachment) handed() bool {
	_, is := Descriptor(a.point)
	return is
}

// untilClosed returns a context that also ends when no file is open. The kernel keeps a helper's mount after that.
func (m *Mounted) untilClosed(ctx context.Context) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		for ctx.Err() == nil && m.stats.openNow.Load() > 0 {
			time.Sleep(10 * time.Millisecond)
		}
	}()
	return ctx
}

package fuse

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/internal/proc"
	"goosefs/internal/wire/paths"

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

// mountPointState is all that decides whether and how a mount point can be used. See [inspectMountPoint] (find out) and verdict (decide).
type mountPointState struct {
	point    string // absolute, without symbolic links
	statErr  error  // of the mount point
	isDir    bool
	empty    bool
	mounted  proc.Mount // what is mounted there
	isMount  bool
	root     bool   // we may mount by ourselves
	device   error  // of opening /dev/fuse
	helper   string // path of fusermount3, or empty
	nonEmpty bool   // the user allowed a mount point that is not empty
}

// answersWithin is how long a mount point may take to tell what it is. One that takes longer has a daemon behind it
// that hangs.
const answersWithin = 5 * time.Second

// inspectMountPoint finds out about a mount point.
func inspectMountPoint(ctx context.Context, mountpoint string, o Options) (mountPointState, error) {
	s := mountPointState{root: os.Geteuid() == 0, nonEmpty: o.NonEmpty, device: tryDevice(), helper: findHelper()}
	point, err := filepath.Abs(mountpoint)
	if err != nil {
		return s, err
	}
	point = proc.ResolvePoint(point)
	if m, ok, err := proc.MountAt(point); err == nil && ok && m.Type == Type && proc.AbortUnserved(m) {
		o.Log.Warn("ended a mount that hung: the processes that served it were killed", "at", m.Point)
	}
	s.point = point
	if s.mounted, s.isMount, err = proc.MountAt(point); err != nil {
		return s, err
	}
	ctx, cancel := context.WithTimeout(ctx, answersWithin)
	defer cancel()
	type answer struct {
		isDir, empty bool
		err          error
	}
	answers := make(chan answer, 1)
	go func() { // stays behind if the mount point hangs: nothing can end a stat
		var a answer
		a.isDir, a.empty, a.err = inspectDir(point)
		answers <- a
	}()
	select {
	case a := <-answers:
		s.isDir, s.empty, s.statErr = a.isDir, a.empty, a.err
	case <-ctx.Done():
		s.statErr = syscall.ETIMEDOUT
	}
	return s, nil
}

func inspectDir(point string) (isDir, empty bool, err error) {
	info, err := os.Stat(point)
	if err != nil || !info.IsDir() {
		return false, false, err
	}
	d, err := os.Open(point)
	if err != nil {
		return true, false, err
	}
	defer d.Close()
	_, err = d.Readdirnames(1)
	if errors.Is(err, io.EOF) {
		return true, true, nil
	}
	return true, false, err
}

func tryDevice() error {
	fd, err := syscall.Open("/dev/fuse", syscall.O_RDWR|syscall.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	return syscall.Close(fd)
}

func findHelper() string {
	for _, name := range []string{"fusermount3", "fusermount", "/usr/bin/fusermount3", "/bin/fusermount3", "/bin/fusermount"} {
		if at, err := exec.LookPath(name); err == nil {
			return at
		}
	}
	return ""
}

// verdict decides about a mount point: nil, to go on; errDeadMount, to replace the dead mount of a goosefs that is there;
// or why not, and what to do about it.
func (s mountPointState) verdict() error {
	var errno syscall.Errno
	errors.As(s.statErr, &errno)
	if errno == syscall.ECONNABORTED { // the connection ended while the request was waiting
		errno = syscall.ENOTCONN
	}
	switch {
	case errno == syscall.ENOTCONN && s.isMount && s.mounted.Type == Type:
		return errDeadMount
	case errno == syscall.ENOTCONN:
		return s.refuse(errno, "the mount there (%s) is dead; run: fusermount3 -uz %s", s.mounted.Type, s.point)
	case errno == syscall.ETIMEDOUT:
		return s.refuse(errno, "the mount there (%s) does not answer; stop its process, then run: fusermount3 -uz %s", s.mounted.Type, s.point)
	case errno == syscall.ENOENT:
		return s.refuse(errno, "the mount point does not exist; run: mkdir -p %s", s.point)
	case errno != 0:
		return s.refuse(errno, "the mount point cannot be used: %v", s.statErr)
	case !s.isDir:
		return s.refuse(syscall.ENOTDIR, "the mount point is not a directory; choose another path")
	case s.isMount && s.mounted.Type == Type:
		return s.refuse(syscall.EBUSY, "goosefs is already mounted there; to replace it, first run: goosefs umount %s", s.point)
	case !s.empty && !s.nonEmpty:
		return s.refuse(syscall.ENOTEMPTY, "the mount point is not empty; choose an empty directory, or mount with -o nonempty to hide what it holds")
	}
	return s.checkPermission()
}

// withoutMount ends the errors of a user who cannot mount.
const withoutMount = "; without a mount, S3 clients get a cache by: goosefs run --s3 SOURCE -- PROGRAM"

// checkPermission decides whether this process can mount at all.
func (s mountPointState) checkPermission() error {
	var errno syscall.Errno
	errors.As(s.device, &errno)
	switch {
	case errno == syscall.ENOENT || errno == syscall.ENODEV || errno == syscall.ENXIO:
		return s.refuse(errno, "this host has no FUSE (/dev/fuse); run: modprobe fuse; in a container add: --device /dev/fuse --cap-add SYS_ADMIN"+withoutMount)
	case errno != 0:
		return s.refuse(errno, "/dev/fuse cannot be opened: %v; ask for access to it, or run as root"+withoutMount, errno)
	case !s.root && s.helper == "":
		return s.refuse(syscall.EPERM, "only root can mount without fusermount3; install it (Debian: apt install fuse3), or run as root"+withoutMount)
	}
	return nil
}

// errDeadMount says that a goosefs that died has left its mount behind.
var errDeadMount = errors.New("dead mount")

// refusal says in one line why a mount point cannot be used, and what to do.
type refusal struct {
	errno syscall.Errno
	text  string
}

func (r *refusal) Error() string { return r.text }
func (r *refusal) Unwrap() error { return r.errno }

func (s mountPointState) refuse(errno syscall.Errno, format string, args ...any) error {
	return &fs.PathError{Op: "mount", Path: s.point, Err: &refusal{errno, fmt.Sprintf(format, args...)}}
}

// checkWrites decides whether a new mount is read-only. It is also if nothing at or below its root can be written, for programs to see.
// A writable mount that could not hold what is written is refused.
func checkWrites(ctx context.Context, tree Tree, o Options) (readOnly bool, err error) {
	if o.ReadOnly {
		return true, nil
	}
	if mounts, err := tree.Mounts(ctx); err == nil && onlyReadIn(mounts, o.Root) {
		return true, nil
	}
	return false, draft.CheckDir(o.DraftDir)
}

// onlyReadIn reports whether nothing at or below a path can be written.
func onlyReadIn(mounts []client.MountPoint, path string) bool {
	var in client.MountPoint // the deepest mount that has the path
	for _, m := range mounts {
		switch {
		case m.Path != path && paths.Within(m.Path, path) && !m.ReadOnly:
			return false
		case paths.Within(path, m.Path) && len(m.Path) > len(in.Path):
			in = m
		}
	}
	return in.ReadOnly
}

package fuse

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/proc"
	"goosefs/ufs/frozen"

	"golang.org/x/sys/unix"
)

// imageType is the type of a mounted image in /proc/mounts.
const imageType = "erofs"

// NoImageError says why this host cannot mount the image of a frozen state.
type NoImageError struct{ Reason string }

func (e *NoImageError) Error() string { return e.Reason }

// MountFrozen shows the frozen state that is at Options.Root in the tree. The kernel reads its image, which is on a mount that
// nobody else sees: it costs no request to open a file, and none to read what is in memory. As soon as a worker of this host holds all
// bytes of the state, the kernel reads them from its disk. [NoImageError]: this host cannot do that.
func MountFrozen(ctx context.Context, tree Tree, mountpoint string, o Options) (*Mounted, error) {
	if os.Geteuid() != 0 {
		return nil, &NoImageError{"only root can mount images"}
	}
	unlock := lockPoint(mountpoint)
	point, err := prepareImage(ctx, mountpoint, o)
	unlock()
	if err != nil {
		return nil, err
	}
	hidden, err := os.MkdirTemp("", hiddenPrefix)
	if err != nil {
		return nil, err
	}
	defer os.Remove(hidden)
	o.Raw = append(slices.Clone(o.Raw), "ro")
	o.Passthrough = -1 // the kernel mounts no image from where it may read files directly
	m, err := Mount(ctx, tree, hidden, o)
	if err != nil {
		return nil, err
	}
	files, err := os.OpenFile(hidden, unix.O_PATH|unix.O_DIRECTORY, 0)
	if err = errors.Join(err, m.at.detach(ctx, true)); err != nil { // it lasts as long as the image, or files
		return nil, errors.Join(err, m.Unmount(ctx))
	}
	m.image = point
	v := m.view() // image and data must be of one history
	direct, err := v.mountImage(ctx, files, false)
	if err != nil {
		return nil, errors.Join(err, files.Close(), m.Unmount(ctx))
	}
	if direct {
		return m, files.Close()
	}
	go v.improveImage(files)
	return m, nil
}

const hiddenPrefix = "goosefs-frozen-"

// prepareImage makes sure that the mount point can be used. The image of a process that is gone is removed.
// The caller holds the lock of the mount point.
func prepareImage(ctx context.Context, mountpoint string, o Options) (point string, err error) {
	o, _, err = o.WithDefaults()
	if err != nil {
		return "", err
	}
	s, err := inspectMountPoint(ctx, mountpoint, o)
	if err != nil {
		return "", err
	}
	if s.isMount && s.mounted.Type == imageType {
		pid, ours := serverOf(s.mounted.Source)
		switch {
		case ours && alive(pid):
			return "", s.refuse(syscall.EBUSY, "process %d serves a frozen state there; to replace it, first run: umount %s", pid, s.point)
		case ours:
			o.Log.Warn("removing the image of a goosefs process that is gone", "at", s.point)
			if err := unix.Unmount(s.point, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil {
				return "", &fs.PathError{Op: "unmount", Path: s.point, Err: err}
			}
			return prepareImage(ctx, mountpoint, o)
		}
	}
	return s.point, s.verdict()
}

// serverOf is the process that an image was mounted by, as the source of the mount says.
func serverOf(source string) (pid int, ours bool) {
	name, ours := strings.CutPrefix(filepath.Base(filepath.Dir(filepath.Dir(source))), hiddenPrefix)
	digits, _, found := strings.Cut(name, "-")
	pid, err := strconv.Atoi(digits)
	return pid, ours && found && err == nil
}

// IsImage reports whether [MountFrozen] has made a mount, and whether its process still runs.
func IsImage(m proc.Mount) (ours, served bool) {
	pid, ours := serverOf(m.Source)
	ours = ours && m.Type == imageType
	return ours, ours && alive(pid)
}

func alive(pid int) bool { return !errors.Is(unix.Kill(pid, 0), unix.ESRCH) }

// mountImage mounts the image that is among files, a directory. direct says that the kernel reads the state's bytes from a worker's
// disk, and not through this process. replace says that there is an image already, which is to go only if that helps.
func (m *view) mountImage(ctx context.Context, files *os.File, replace bool) (direct bool, err error) {
	// The mount table shows the image under this name, which tells a later process whether this one still serves.
	dir, err := os.MkdirTemp("", fmt.Sprintf("%s%d-", hiddenPrefix, os.Getpid()))
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(dir)
	link := func(name string, to *os.File) string {
		at := filepath.Join(dir, name)
		err = errors.Join(err, os.Symlink(fmt.Sprintf("/proc/self/fd/%d", to.Fd()), at))
		return at
	}
	image, options := filepath.Join(link("files", files), frozen.ImageFile), ""
	served := "device=" + filepath.Join(dir, "files", frozen.Data) // by this process
	info, statErr := m.tree.Stat(ctx, m.opts.Root+"/"+frozen.Data, client.StatOptions{})
	if err = errors.Join(err, statErr); err != nil {
		return false, err
	}
	if info.Length > 0 {
		file := m.tree.OpenInfo(info)
		defer file.Close()
		data, why := file.Direct(ctx)
		if direct = why == nil; direct {
			defer data.Close()
			options = "device=" + link(frozen.Data, data)
		} else {
			m.log.Debug("cannot read the frozen state directly", "reason", why)
			options = served
		}
	}
	at := m.image
	if replace {
		at = filepath.Join(dir, "new")
		err = errors.Join(err, os.Mkdir(at, 0o700))
	}
	if err != nil || replace && !direct {
		return false, err
	}
	if !replace {
		defer lockPoint(at)()
		if _, err := prepareImage(context.WithoutCancel(ctx), at, m.opts); err != nil {
			return false, err
		}
	}
	err = attachImage(image, at, options, direct)
	if err == unix.EINVAL && direct && !replace { // the worker's file is on a stacked file system, such as overlayfs
		direct, err = false, attachImage(image, at, served, false)
	}
	if err == nil && replace {
		if err = slideBelow(at, m.image); err != nil {
			unix.Unmount(at, unix.MNT_DETACH)
		}
	}
	return direct && err == nil, imageFailed(m.image, err)
}

// attachImage mounts an image. Bytes from a worker's disk pass by the pages of the worker's file: they would be in memory twice.
func attachImage(image, at, options string, direct bool) error {
	const flags = unix.MS_RDONLY | unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOATIME
	if direct {
		if err := unix.Mount(image, at, imageType, flags, options+",directio"); err != unix.EINVAL { // which older kernels say of the option
			return err
		}
	}
	return unix.Mount(image, at, imageType, flags, options)
}

// slideBelow replaces the mount at a path by another one, so that there is one at any moment. Who has files open keeps them.
func slideBelow(other, path string) error {
	if err := unix.MoveMount(unix.AT_FDCWD, other, unix.AT_FDCWD, path, moveMountBeneath); err != nil {
		return err
	}
	return unix.Unmount(path, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
}

// imageFailed says what an error of the kernel means.
func imageFailed(point string, err error) error {
	switch err {
	case nil:
		return nil
	case unix.ENODEV:
		return &NoImageError{"the kernel has no EROFS (run: modprobe erofs)"}
	case unix.ENOTBLK:
		return &NoImageError{"the kernel cannot mount images from files: it needs to be Linux 6.12 or newer, with CONFIG_EROFS_FS_BACKED_BY_FILE"}
	case unix.EPERM:
		return &NoImageError{"the kernel refuses to mount images, as in a container without the right to mount"}
	case unix.ENOENT:
		return &fs.PathError{Op: "mount", Path: point, Err: fmt.Errorf("the frozen state has no image yet; if it was made just now, try again: %w", err)}
	}
	return &fs.PathError{Op: "mount", Path: point, Err: fmt.Errorf("the image of the frozen state: %w", err)}
}

// improveEvery is how often a worker is asked whether it holds the whole state by now.
const improveEvery = 5 * time.Second

// improveImage replaces the image by one whose bytes the kernel reads from a worker's disk, when a worker holds all of them. What
// is open stays so. It ends when the image is gone, or with the history.
func (m *view) improveImage(files *os.File) {
	defer files.Close() // the mount of the files would not end otherwise
	table, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		m.log.Warn("the frozen state will not be read directly", "at", m.image, "err", err)
		return
	}
	defer table.Close()
	for {
		// The kernel wakes us when something is mounted or unmounted.
		unix.Poll([]unix.PollFd{{Fd: int32(table.Fd()), Events: unix.POLLPRI}}, int(improveEvery.Milliseconds()))
		if !m.showsImage() || m.binding.Ended() {
			return
		}
		direct, err := m.replaceImage(files)
		if err != nil {
			m.log.Warn("the frozen state cannot be read directly", "at", m.image, "err", err)
		}
		if errors.Is(err, unix.EINVAL) { // the kernel will refuse the worker's file again
			return
		}
		if direct {
			m.log.Info("a worker of this host holds all of the frozen state: the kernel reads its disk", "at", m.image)
			return
		}
	}
}

func (m *view) replaceImage(files *os.File) (direct bool, err error) {
	m.unmounting.Lock()
	defer m.unmounting.Unlock()
	if !m.showsImage() {
		return false, nil
	}
	return m.mountImage(m.serving, files, true)
}

// showsImage says whether our image is what is mounted there.
func (m *Mounted) showsImage() bool {
	top, ok, err := proc.MountAt(m.image)
	pid, ours := serverOf(top.Source)
	return err == nil && ok && ours && pid == os.Getpid()
}

// hideImage takes the image from view, unless others did. Open files stay readable.
func (m *Mounted) hideImage() error {
	if !m.showsImage() {
		return nil
	}
	err := unix.Unmount(m.image, unix.UMOUNT_NOFOLLOW)
	if errors.Is(err, unix.EBUSY) {
		m.log.Info("the mount is in use: it is detached, and ends when the last file is closed", "at", m.image, "waitsUpTo", m.opts.UnmountWait)
		err = unix.Unmount(m.image, unix.UMOUNT_NOFOLLOW|unix.MNT_DETACH)
	}
	if errors.Is(err, unix.EINVAL) { // others were faster
		return nil
	}
	return err
}

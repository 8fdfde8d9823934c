package fuse

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/proc"

	"golang.org/x/sys/unix"
)

// attachment is a mount in the making or made: what connects /dev/fuse with a mount point. We do this ourselves, not
// by go-fuse, so that the descriptor is not inherited by child processes (a mount lives as long as any copy of it), and
// so that the messages of fusermount3 reach the user.
type attachment struct {
	point  string
	helper string // fusermount3; empty: mount(2) and umount(2)
	dead   bool   // the mount of a process that was killed is there; see [attachment.replace]
}

// attach mounts with the given options and returns the connection to the kernel.
func (a attachment) attach(o Options) (fd int, err error) {
	if a.dead {
		o.Log.Warn("removing the dead mount of an earlier goosefs process", "at", a.point)
		fd, err = a.replace(o)
	} else {
		fd, err = a.mount(o)
	}
	if err != nil {
		return -1, &fs.PathError{Op: "mount", Path: a.point, Err: err}
	}
	return fd, nil
}

// mount mounts by the helper or, as root, by mount(2).
func (a attachment) mount(o Options) (fd int, err error) {
	if a.helper != "" {
		return a.mountByHelper(o)
	}
	fd, err = syscall.Open("/dev/fuse", syscall.O_RDWR|syscall.O_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	flags, data := mountArguments(o, fd, os.Geteuid(), os.Getegid())
	if err := unix.Mount(o.FsName, a.point, Type, flags, data); err != nil {
		syscall.Close(fd)
		if err == unix.EPERM {
			return -1, &refusal{syscall.EPERM, "the kernel refuses to mount; in a container add: --device /dev/fuse --cap-add SYS_ADMIN" + withoutMount}
		}
		return -1, err
	}
	return fd, nil
}

// mountArguments are the flags and the data of mount(2).
func mountArguments(o Options, fd, uid, gid int) (flags uintptr, data string) {
	flags = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOATIME
	if o.ReadOnly {
		flags |= unix.MS_RDONLY
	}
	if o.NoExec {
		flags |= unix.MS_NOEXEC
	}
	data = fmt.Sprintf("fd=%d,rootmode=%o,user_id=%d,group_id=%d,max_read=%d,default_permissions", fd, syscall.S_IFDIR, uid, gid, o.MaxRead)
	if o.AllowOther {
		data += ",allow_other"
	}
	return flags, data
}

// helperOptions are the same in the words of fusermount3, which adds nosuid and nodev.
func helperOptions(o Options) string {
	words := []string{"noatime", "default_permissions", "subtype=" + subtype, "fsname=" + escapeOption(o.FsName), fmt.Sprintf("max_read=%d", o.MaxRead)}
	for word, on := range map[string]bool{"ro": o.ReadOnly, "noexec": o.NoExec, "allow_other": o.AllowOther} {
		if on {
			words = append(words, word)
		}
	}
	return strings.Join(words, ",")
}

func escapeOption(value string) string {
	return strings.NewReplacer(`\`, `\\`, `,`, `\,`).Replace(value)
}

// mountByHelper lets fusermount3 mount and hand the connection over, through a socket.
func (a attachment) mountByHelper(o Options) (fd int, err error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	ours, theirs := os.NewFile(uintptr(pair[0]), "fusermount"), os.NewFile(uintptr(pair[1]), "fusermount")
	defer ours.Close()
	var said bytes.Buffer
	cmd := exec.Command(a.helper, "-o", helperOptions(o), "--", a.point)
	cmd.Env = append(os.Environ(), "_FUSE_COMMFD=3")
	cmd.ExtraFiles = []*os.File{theirs}
	cmd.Stderr = &said
	err = cmd.Run()
	theirs.Close()
	if err != nil {
		return -1, helperError(said.String(), err)
	}
	return receive(pair[0])
}

// receive takes one descriptor from a socket.
func receive(socket int) (int, error) {
	control := make([]byte, unix.CmsgSpace(4))
	_, n, _, _, err := unix.Recvmsg(socket, make([]byte, 4), control, unix.MSG_CMSG_CLOEXEC)
	if err != nil {
		return -1, err
	}
	messages, err := unix.ParseSocketControlMessage(control[:n])
	if err != nil || len(messages) != 1 {
		return -1, fmt.Errorf("fusermount3 sent no descriptor: %w", syscall.EPROTO)
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil || len(fds) != 1 {
		return -1, fmt.Errorf("fusermount3 sent no descriptor: %w", syscall.EPROTO)
	}
	return fds[0], nil
}

// helperError is one line made of what fusermount3 said.
func helperError(said string, err error) error {
	said = strings.Join(strings.Fields(said), " ")
	switch {
	case strings.Contains(said, "user_allow_other"):
		return &refusal{syscall.EPERM, "only root may use allow_other on this host; add the line user_allow_other to /etc/fuse.conf, or mount without it"}
	case strings.Contains(said, "ermission denied") || strings.Contains(said, "no write access"):
		return &refusal{syscall.EACCES, said + "; the mount point must belong to the user who mounts"}
	case said == "":
		said = err.Error()
	}
	return &refusal{syscall.EPERM, said}
}

// detach unmounts. lazy takes the mount point from view at once, and leaves open files to those who have them;
// otherwise EBUSY says that there are any.
func (a attachment) detach(ctx context.Context, lazy bool) error {
	flags, words := 0, []string{"-u"}
	if lazy {
		flags, words = unix.MNT_DETACH, []string{"-u", "-z"}
	}
	err := unix.Unmount(a.point, flags|unix.UMOUNT_NOFOLLOW)
	if err != unix.EPERM || a.helper == "" {
		return err
	}
	out, err := exec.CommandContext(ctx, a.helper, append(words, "--", a.point)...).CombinedOutput()
	switch said := string(out); {
	case err == nil:
		return nil
	case strings.Contains(said, "busy"):
		return syscall.EBUSY
	case strings.Contains(said, "not found") || strings.Contains(said, "not mounted"):
		return syscall.EINVAL
	default:
		return helperError(said, err)
	}
}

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

package csi

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"goosefs/internal/host"
	"goosefs/ufs/frozen"

	"golang.org/x/sys/unix"
)

// A snapshot's image is mounted over the volume that shows the snapshot through FUSE. That one stays below it, and counts as the pod's use
// of the dataset's mount. The kernel reads the image's two files through that mount, by loop devices: it mounts no file of a file system with
// passthrough directly. So the image is an open file like any other, and outlives driver and server.

var errNoImage = errors.New("the snapshot has no image")

// openImage returns a mount of a snapshot's image that is attached nowhere yet. root is the dataset's mount, and dir the snapshot in it.
func openImage(root, dir int, snapshot string) (*os.File, error) {
	state, err := findImage(root, dir, snapshot)
	if err != nil {
		return nil, err
	}
	var devices []*os.File
	defer func() {
		for _, d := range devices {
			d.Close()
		}
	}()
	for _, name := range []string{frozen.ImageFile, frozen.Data} {
		file, size, err := openRegular(root, path.Join(state, name))
		if err != nil {
			return nil, err
		}
		defer file.Close()
		if size == 0 && name == frozen.Data { // all files are empty
			break
		}
		device, err := openLoop(file, name == frozen.Data)
		if err != nil {
			return nil, err
		}
		devices = append(devices, device)
	}
	return mountImage(devices)
}

// findImage returns the path of the frozen state that was made of the snapshot in dir, and not of an earlier one of its name.
func findImage(root, dir int, snapshot string) (string, error) {
	var st unix.Stat_t
	if err := unix.Fstat(dir, &st); err != nil {
		return "", err
	}
	states, err := openIn(root, frozen.Dir, unix.O_DIRECTORY)
	if errors.Is(err, fs.ErrNotExist) {
		return "", errNoImage
	}
	if err != nil {
		return "", err
	}
	defer states.Close()
	names, err := states.Readdirnames(-1)
	if err != nil {
		return "", err
	}
	for _, name := range names {
		if !strings.HasPrefix(name, frozen.Snapshot{}.StateName(snapshot)) {
			continue
		}
		state := path.Join(frozen.Dir, name)
		number, err := readNumber(root, path.Join(state, frozen.RootFile))
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // or it is being made
			return "", err
		}
		if number == st.Ino {
			return state, nil
		}
	}
	return "", errNoImage
}

func readNumber(root int, at string) (uint64, error) {
	file, _, err := openRegular(root, at)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, 32))
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
}

// openIn opens a path of a dataset for reading. The dataset's owner decides what is there, so no link is followed.
func openIn(root int, at string, flags uint64) (*os.File, error) {
	fd, err := unix.Openat2(root, at, &unix.OpenHow{
		Flags: flags | unix.O_RDONLY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_SYMLINKS | unix.RESOLVE_NO_XDEV,
	})
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: at, Err: err}
	}
	return os.NewFile(uintptr(fd), at), nil
}

// openRegular is openIn for a regular file. It does not wait for a pipe.
func openRegular(root int, at string) (file *os.File, size int64, err error) {
	found, err := openIn(root, at, unix.O_PATH)
	if err != nil {
		return nil, 0, err
	}
	defer found.Close()
	info, err := found.Stat()
	if err != nil {
		return nil, 0, err
	}
	if !info.Mode().IsRegular() {
		return nil, 0, &fs.PathError{Op: "open", Path: at, Err: errors.New("not a regular file")}
	}
	// Not by package os, whose poller would ask the mount about the file.
	fd, err := unix.Open(fmt.Sprintf("/proc/self/fd/%d", found.Fd()), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, 0, &fs.PathError{Op: "open", Path: at, Err: err}
	}
	return os.NewFile(uintptr(fd), at), info.Size(), nil
}

// mountImage mounts the image on the first device. The others have the files' bytes.
func mountImage(devices []*os.File) (*os.File, error) {
	context, err := unix.Fsopen("erofs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("the kernel has no EROFS (run: modprobe erofs): %w", err)
	}
	defer unix.Close(context)
	err = errors.Join(unix.FsconfigSetFlag(context, "ro"), unix.FsconfigSetString(context, "source", devices[0].Name()))
	for _, data := range devices[1:] {
		err = errors.Join(err, unix.FsconfigSetString(context, "device", data.Name()))
	}
	if err == nil {
		err = unix.FsconfigCreate(context)
	}
	mount := -1
	if err == nil {
		mount, err = unix.Fsmount(context, unix.FSMOUNT_CLOEXEC, unix.MOUNT_ATTR_RDONLY|unix.MOUNT_ATTR_NOSUID|unix.MOUNT_ATTR_NODEV|unix.MOUNT_ATTR_NOATIME)
	}
	if err != nil {
		return nil, fmt.Errorf("the kernel does not mount the image: %w", err)
	}
	return os.NewFile(uintptr(mount), "image"), nil
}

// maxLinks is how many symbolic links the kernel follows in one path.
const maxLinks = 40

// resolveIn opens a path with O_PATH as if the directory root were "/". That is RESOLVE_IN_ROOT of openat2, which needs Linux 5.6.
// The kernel resolves only single names, and neither links nor "..", so no change of the tree meanwhile leads out of it.
func resolveIn(root int, path string) (int, error) {
	walked := []int{root}
	backTo := func(depth int) {
		for _, fd := range walked[depth:] {
			unix.Close(fd)
		}
		walked = walked[:depth]
	}
	defer backTo(1)
	for links := 0; path != ""; {
		var name string
		switch name, path, _ = strings.Cut(path, "/"); name {
		case "", ".":
			continue
		case "..":
			backTo(max(1, len(walked)-1))
			continue
		}
		fd, err := unix.Openat(walked[len(walked)-1], name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if err != nil {
			return -1, err
		}
		walked = append(walked, fd)
		target, err := linkTarget(fd)
		if err != nil {
			return -1, err
		}
		if target == "" {
			continue
		}
		if links++; links > maxLinks {
			return -1, unix.ELOOP
		}
		if backTo(len(walked) - 1); target[0] == '/' {
			backTo(1)
		}
		path = target + "/" + path
	}
	return unix.FcntlInt(uintptr(walked[len(walked)-1]), unix.F_DUPFD_CLOEXEC, 0)
}

// linkTarget is empty for anything but a symbolic link.
func linkTarget(fd int) (string, error) {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFLNK {
		return "", err
	}
	target := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(fd, "", target)
	return string(target[:max(n, 0)]), err
}

const (
	blockSize = 4096
	tries     = 16 // for a free device, which other programs may take first
)

// openLoop returns a read-only loop(4) device that shows a file, and whose name is its path. A file that has one already gets the same, so that its mounts share
// their pages. The kernel frees the device when it is neither open nor mounted.
//
// With direct, the device bypasses the file's own pages if it can.
func openLoop(file *os.File, direct bool) (*os.File, error) {
	if device := existing(file); device != nil {
		return device, nil
	}
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer control.Close()
	config := unix.LoopConfig{Fd: uint32(file.Fd()), Size: blockSize, Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_READ_ONLY | unix.LO_FLAGS_AUTOCLEAR}}
	if direct {
		config.Info.Flags |= unix.LO_FLAGS_DIRECT_IO
	}
	for try := 1; ; try++ {
		device, err := configureFree(control, &config)
		if !errors.Is(err, unix.EBUSY) || try == tries {
			return device, err
		}
	}
}

func configureFree(control *os.File, config *unix.LoopConfig) (*os.File, error) {
	number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
	if err != nil {
		return nil, &fs.PathError{Op: "find a free device", Path: control.Name(), Err: err}
	}
	device, err := openDevice(fmt.Sprintf("/dev/loop%d", number))
	if err != nil {
		return nil, err
	}
	if err := unix.IoctlLoopConfigure(int(device.Fd()), config); err != nil {
		return nil, errors.Join(&fs.PathError{Op: "configure", Path: device.Name(), Err: err}, device.Close())
	}
	return device, nil
}

// existing returns a read-only device that shows all of a file, or nil.
func existing(file *os.File) *os.File {
	var st unix.Stat_t
	path, err := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", file.Fd()))
	if err != nil || unix.Fstat(int(file.Fd()), &st) != nil {
		return nil
	}
	// Paths are compared first: the status of a device asks the file system of its file, and that of another may hang.
	all, _ := host.FindIn("/sys/block", "loop*/loop/backing_file")
	for _, at := range all {
		if text, _ := os.ReadFile(at); string(text) != path+"\n" {
			continue
		}
		device, err := openDevice("/dev/" + strings.Split(at, "/")[3])
		if err != nil {
			continue
		}
		info, err := unix.IoctlLoopGetStatus64(int(device.Fd()))
		if err == nil && info.Device == st.Dev && info.Inode == st.Ino && info.Offset == 0 && info.Sizelimit == 0 && info.Flags&unix.LO_FLAGS_READ_ONLY != 0 {
			return device
		}
		device.Close()
	}
	return nil
}

// openDevice makes the node if it is missing: a container has only those that there were when it started.
func openDevice(path string) (*os.File, error) {
	device, err := os.Open(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return device, err
	}
	text, err := os.ReadFile("/sys/block/" + filepath.Base(path) + "/dev")
	if err != nil {
		return nil, err
	}
	var major, minor uint32
	if _, err := fmt.Sscanf(string(text), "%d:%d", &major, &minor); err != nil {
		return nil, fmt.Errorf("the number of %s: %w", path, err)
	}
	if err := unix.Mknod(path, unix.S_IFBLK|0o600, int(unix.Mkdev(major, minor))); err != nil && err != unix.EEXIST {
		return nil, &fs.PathError{Op: "mknod", Path: path, Err: err}
	}
	return os.Open(path)
}

package csi

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"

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

package csi

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"goosefs/internal/host"

	"golang.org/x/sys/unix"
)

// FORMERLY Package loop makes read-only block devices of files; see loop(4).

const (
	blockSize = 4096
	tries     = 16 // for a free device, which other programs may take first
)

// openLoop returns a device that shows a file, and whose name is its path. A file that has one already gets the same, so that its mounts share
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

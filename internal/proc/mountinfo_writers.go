package proc

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"goosefs/internal/host"
)

// Only fdinfo and mountinfo are read here. The links of a process wait while it is in exec, and exec waits for the mount when it closes a file.

// Sees says whether this process can see the descriptors of a thread. It cannot in a pod, nor those of another user.
func Sees(thread uint32) bool {
	_, err := os.ReadDir(fmt.Sprintf("/proc/%d/fdinfo", thread))
	return err == nil
}

// MayBeWritten says whether a process has a file open for writing. dev is as in mountinfo.
func MayBeWritten(dev string, ino uint64) bool {
	descriptors, _ := host.FindIn("/proc", "[0-9]*/fdinfo/*")
	return slices.ContainsFunc(descriptors, func(name string) bool {
		info, _ := os.ReadFile(name) // or it has been closed
		mount, writes := writesTo(string(info), ino)
		if !writes {
			return false
		}
		mounts, _ := os.ReadFile(filepath.Join(name, "../../mountinfo"))
		return mayBeOf(string(mounts), mount, dev)
	})
}

// writesTo reads the fdinfo of a descriptor, and gives the id of its mount. Before Linux 5.14 that names no inode, so it may be any.
func writesTo(info string, ino uint64) (mount string, writes bool) {
	for line := range strings.Lines(info) {
		name, value, _ := strings.Cut(line, ":")
		switch value = strings.TrimSpace(value); name {
		case "flags":
			flags, _ := strconv.ParseUint(value, 8, 64)
			writes = flags&syscall.O_ACCMODE != syscall.O_RDONLY
		case "mnt_id":
			mount = value
		case "ino":
			return mount, writes && value == strconv.FormatUint(ino, 10)
		}
	}
	return mount, writes
}

// mayBeOf is false if a process's mountinfo shows a mount with another device. It does not list a detached one.
func mayBeOf(mounts, mount, dev string) bool {
	for line := range strings.Lines(mounts) {
		if fields := strings.Fields(line); len(fields) > 2 && fields[0] == mount {
			return fields[2] == dev
		}
	}
	return true
}

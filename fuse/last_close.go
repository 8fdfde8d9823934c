package fuse

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// The kernel sends FLUSH for each descriptor that is closed, also for the copies of a child process. Only RELEASE says that none is left,
// and close does not wait for its answer. So for the rare change that needs the last close, the mount looks at the processes of its host.

// isLastClose says whether it is sure that no descriptor is left that can write to the file. The closed one is gone already.
func (n node) isLastClose(thread uint32) bool {
	if _, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", thread)); err != nil { // the mount cannot see the program, as in a pod
		return false
	}
	dev := recordedDevice(n.m.nodes.file)
	processes, _ := filepath.Glob("/proc/[0-9]*")
	return dev != "" && !slices.ContainsFunc(processes, func(process string) bool { return writesTo(process, dev, n.ino()) })
}

// writesTo says whether a process has a file open for writing. No file system gets a request.
func writesTo(process, dev string, ino uint64) bool {
	descriptors, _ := os.ReadDir(process + "/fd") // or it has ended, or is another user's
	return slices.ContainsFunc(descriptors, func(d fs.DirEntry) bool {
		var st unix.Statx_t
		link, err := d.Info()
		return err == nil && link.Mode()&unix.S_IWUSR != 0 &&
			unix.Statx(unix.AT_FDCWD, process+"/fd/"+d.Name(), unix.AT_STATX_DONT_SYNC, unix.STATX_INO, &st) == nil &&
			st.Ino == ino && fmt.Sprintf("%d:%d", st.Dev_major, st.Dev_minor) == dev
	})
}

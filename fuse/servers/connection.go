package servers

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"goosefs/fuse/mountinfo"

	"golang.org/x/sys/unix"
)

// A process that is killed while it tells the kernel of a change may leave threads behind that wait for an answer only it could give. They
// keep the connection of the mount open, and all programs that use the mount hang.

// AbortUnserved ends the connection of a FUSE mount if no process has it that could still answer. Programs get errors then, and the mount
// stays. It does nothing where it cannot see all processes, as in a container.
func AbortUnserved(m mountinfo.Mount) (aborted bool) {
	_, connection, ok := strings.Cut(m.Dev, ":")
	return ok && seesAll() && !served(connection) && Abort(m)
}

// Abort ends the connection of a FUSE mount, whichever processes have it. Root may, and the user that mounted.
func Abort(m mountinfo.Mount) (aborted bool) {
	if os.Geteuid() != 0 {
		_, connection, _ := strings.Cut(m.Dev, ":")
		return os.WriteFile("/sys/fs/fuse/connections/"+connection+"/abort", []byte("1"), 0) == nil
	}
	root, err := unix.Open(m.Point, unix.O_PATH|unix.O_CLOEXEC, 0) // asks nobody, and keeps the mount in use
	if err != nil {
		return false
	}
	defer unix.Close(root)
	return unix.Unmount(m.Point, unix.MNT_FORCE) == unix.EBUSY
}

// seesAll says whether this process is root in the first namespace of processes.
func seesAll() bool {
	const first = "pid:[4026531836]" // PROC_PID_INIT_INO of linux/proc_ns.h
	namespace, err := os.Readlink("/proc/self/ns/pid")
	return err == nil && namespace == first && os.Geteuid() == 0
}

// served says whether a process that runs has a connection open. On kernels that do not tell which one it has, that is any.
func served(connection string) bool {
	files, _ := filepath.Glob("/proc/[0-9]*/fd/*")
	for _, file := range files {
		if to, err := os.Readlink(file); err != nil || to != "/dev/fuse" {
			continue
		}
		process := filepath.Dir(filepath.Dir(file))
		text, err := os.ReadFile(filepath.Join(process, "fdinfo", filepath.Base(file)))
		if err != nil {
			continue // it is gone
		}
		_, number, tells := strings.Cut(string(text), "fuse_connection:")
		number, _, _ = strings.Cut(number, "\n")
		if pid, _ := strconv.Atoi(filepath.Base(process)); (!tells || strings.TrimSpace(number) == connection) && StateOf(pid) != Stuck {
			return true
		}
	}
	return false
}

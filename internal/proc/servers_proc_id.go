package proc

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// ID returns the id under which /proc lists a process of the caller's PID namespace, or 0 if that is unknown. The two differ if /proc
// belongs to another namespace, as after unshare --pid without --mount-proc. The caller's id names an unrelated process there.
func ID(pid int) int {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil { // before Linux 5.3, or in a sandbox
		if self, _ := os.Readlink("/proc/self"); self == strconv.Itoa(os.Getpid()) {
			return pid
		}
		return 0
	}
	defer unix.Close(fd)
	info, _ := os.ReadFile(fmt.Sprintf("/proc/self/fdinfo/%d", fd))
	_, rest, _ := strings.Cut(string(info), "\nPid:")
	field, _, _ := strings.Cut(rest, "\n")
	id, _ := strconv.Atoi(strings.TrimSpace(field))
	return max(id, 0)
}

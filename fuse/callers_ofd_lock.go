package fuse

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// awaitsOFDLock reports whether a thread is known to wait in F_OFD_SETLKW. FUSE passes that on like F_SETLKW, but Linux reports deadlocks
// only for the latter. It is not known of a thread that this process may not trace, or that is outside its PID namespace.
func awaitsOFDLock(thread uint32) bool {
	call, _ := os.ReadFile(fmt.Sprintf("/proc/%d/syscall", thread))
	var number, fd, command uint64
	_, err := fmt.Sscan(string(call), &number, &fd, &command)
	return err == nil && number == unix.SYS_FCNTL && command == unix.F_OFD_SETLKW
}

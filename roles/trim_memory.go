package roles

import (
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// trimAfter is when a process has done what it does only at its start.
const trimAfter = 10 * time.Second

// trimMemorySoon gives back what only the start needed, unless stop is called before: garbage, and pages of the program. All libraries
// initialize themselves in every role, which maps most of the program, and a role runs a small part of it.
func trimMemorySoon() (stop func() bool) {
	return time.AfterFunc(trimAfter, func() {
		debug.FreeOSMemory()
		unmapProgram()
	}).Stop
}

// unmapProgram takes the pages of the program out of this process. They stay in the kernel's cache, from where those that are needed
// come back.
func unmapProgram() {
	smaps, _ := os.ReadFile("/proc/self/smaps") // without it they stay
	for _, m := range unchangedMappings(string(smaps)) {
		unix.Syscall(unix.SYS_MADVISE, m.from, m.to-m.from, unix.MADV_DONTNEED)
	}
}

// mapping is a range of addresses.
type mapping struct{ from, to uintptr }

// unchangedMappings finds the private, read-only mappings of files that have no page of their own. A loader or a debugger may have
// written to others, and that would be lost.
func unchangedMappings(smaps string) (found []mapping) {
	var m mapping
	readOnly := false
	for line := range strings.Lines(smaps) {
		switch f := strings.Fields(line); {
		case len(f) >= 5 && !strings.HasSuffix(f[0], ":"):
			_, err := fmt.Sscanf(f[0], "%x-%x", &m.from, &m.to)
			readOnly = err == nil && (f[1] == "r--p" || f[1] == "r-xp") && f[4] != "0"
		case len(f) == 3 && f[0] == "Anonymous:":
			readOnly = readOnly && f[1] == "0"
		case len(f) == 3 && f[0] == "Swap:" && f[1] == "0" && readOnly:
			found = append(found, m)
		}
	}
	return found
}

package fuse

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// callerCredentials are what the kernel checks a thread's access to files by.
type callerCredentials struct {
	UID    uint32
	Groups []uint32 // the primary one first

	WritesAll, ReadsAll bool // it has CAP_DAC_OVERRIDE; it has that or CAP_DAC_READ_SEARCH
}

// Credentials returns those of a caller that is blocked in a request, and so cannot change them. A request itself has no supplementary
// groups, and in a mount that allows id mapping no user either.
//
// They are unknown for a thread outside this PID namespace. So they are for one in another user namespace, whose ids may be mapped, and for
// one of the kernel, which acts for somebody else.
func (w *callerWatcher) Credentials(thread uint32) (c callerCredentials, known bool) {
	if thread == 0 || w.foreign.Load() {
		return c, false
	}
	own, _ := os.ReadFile("/proc/self/uid_map") // a kernel without user namespaces has neither
	its, _ := os.ReadFile(fmt.Sprintf("/proc/%d/uid_map", thread))
	if string(own) != string(its) {
		return c, false
	}
	return parseCredentials(readStatus(thread))
}

// parseCredentials reads a thread's proc_pid_status(5).
func parseCredentials(status string) (c callerCredentials, known bool) {
	const forFiles = 3 // after the real, the effective and the saved id
	fields := fieldsOf(status)
	users, groups := strings.Fields(fields["Uid"]), strings.Fields(fields["Gid"])
	capabilities, err := strconv.ParseUint(fields["CapEff"], 16, 64)
	if err != nil || len(users) <= forFiles || len(groups) <= forFiles || fields["VmSize"] == "" {
		return c, false
	}
	var ids []uint32
	for _, text := range append([]string{users[forFiles], groups[forFiles]}, strings.Fields(fields["Groups"])...) {
		id, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return c, false
		}
		ids = append(ids, uint32(id))
	}
	const override, readSearch = 1 << unix.CAP_DAC_OVERRIDE, 1 << unix.CAP_DAC_READ_SEARCH
	return callerCredentials{UID: ids[0], Groups: ids[1:], WritesAll: capabilities&override != 0, ReadsAll: capabilities&(override|readSearch) != 0}, true
}

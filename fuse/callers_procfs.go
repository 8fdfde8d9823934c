package fuse

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// state is what has become of a thread.
type state int

const (
	hidden state = iota // it cannot be inspected
	callerAlive
	killed // a pending signal ends it as soon as its call returns
	exited
)

// procfs inspects the threads in the PID namespace of this process.
type procfs struct{}

// exists also finds the threads that the option hidepid hides.
func (procfs) exists(thread uint32) bool {
	_, err := unix.Getpgid(int(thread))
	return err != unix.ESRCH
}

func (p procfs) state(thread uint32) state {
	if !p.exists(thread) {
		return exited
	}
	return parseStatus(readStatus(thread))
}

// readStatus returns a thread's proc_pid_status(5). It is empty if the thread is hidden.
func readStatus(thread uint32) string {
	if self, _ := os.Readlink("/proc/self"); self != strconv.Itoa(os.Getpid()) {
		return "" // /proc is missing, or belongs to another namespace
	}
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", thread))
	return string(status)
}

// fieldsOf splits a status into its values, by name.
func fieldsOf(status string) map[string]string {
	fields := map[string]string{}
	for line := range strings.Lines(status) {
		name, value, _ := strings.Cut(line, ":")
		fields[name] = strings.TrimSpace(value)
	}
	return fields
}

// Blocked reports whether a caller is seen to wait for a lock in the kernel, and not for a processor.
func (w *callerWatcher) Blocked(thread uint32) bool {
	return !w.foreign.Load() && strings.Contains(readStatus(thread), "\nState:\tD")
}

// Sets of signals, as /proc shows them.
const (
	sigkill = 1 << (unix.SIGKILL - 1)

	// By default these are ignored, or stop the process.
	nonfatal = 1<<(unix.SIGCHLD-1) | 1<<(unix.SIGCONT-1) | 1<<(unix.SIGURG-1) | 1<<(unix.SIGWINCH-1) |
		1<<(unix.SIGSTOP-1) | 1<<(unix.SIGTSTP-1) | 1<<(unix.SIGTTIN-1) | 1<<(unix.SIGTTOU-1)
)

// parseStatus decides from a thread's proc_pid_status(5).
//
// The kernel turns most fatal signals into a SIGKILL for each thread, as it does when another thread exits the process or calls execve.
// It does not if the signal dumps core, or if an earlier signal is still pending. So the dispositions are needed.
func parseStatus(status string) state {
	fields, complete := fieldsOf(status), true
	signals := func(name string) uint64 {
		set, err := strconv.ParseUint(fields[name], 16, 64)
		complete = complete && err == nil
		return set
	}
	fatal := (signals("SigPnd") | signals("ShdPnd")) &^ (signals("SigBlk") | signals("SigIgn") | signals("SigCgt") | nonfatal)
	if fields["TracerPid"] != "0" {
		fatal &= sigkill // a debugger can suppress any other
	}
	switch {
	case strings.HasPrefix(fields["State"], "Z"), strings.HasPrefix(fields["State"], "X"):
		return exited
	case !complete:
		return hidden
	case fatal != 0:
		return killed
	}
	return callerAlive
}

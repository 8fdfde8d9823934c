package proc

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"goosefs/internal/host"
)

// FORMERLY Package servers finds out, from /proc, what became of the processes that serve mounts.

// ServerState is what a process does.
type ServerState int

const (
	Runs    ServerState = iota
	Stopped             // by a signal: it does nothing until another one
	Stuck               // it was killed, and threads of it wait in the kernel, which no signal ends: they never run a line of the program again
)

// ServerStateOf is Runs for a process that has ended, too.
func ServerStateOf(pid int) ServerState {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return Runs // or it ended, which others notice
	}
	switch parseThread(string(text)).state {
	case "T":
		return Stopped
	case "D", "Z": // the first thread waits in the kernel, or is gone: it does not tell what became of the others
		return stateOf(threadsOf(pid))
	}
	return Runs
}

// Paused reports whether a signal or a debugger has stopped a process.
func Paused(pid int) bool {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	return parseThread(string(text)).state == "t" || ServerStateOf(pid) == Stopped
}

// thread is what a thread does.
type thread struct {
	state  string // a letter of proc_pid_status(5)
	killed bool   // SIGKILL is under way to it, or it is exiting: then it has no memory any more, and may wait for the mount to close a file
}

// stateOf is the state of a process with these threads. A thread that waits in the kernel stops only when that is over, which may
// need one of the stopped threads.
func stateOf(threads []thread) ServerState {
	if slices.ContainsFunc(threads, func(t thread) bool { return t.state == "T" }) {
		return Stopped
	}
	state := Runs
	for _, t := range threads {
		switch {
		case t.state == "Z" || t.state == "X":
		case t.state == "D" && t.killed:
			state = Stuck
		default:
			return Runs
		}
	}
	return state
}

func threadsOf(pid int) (threads []thread) {
	files, _ := host.FindIn(fmt.Sprintf("/proc/%d/task", pid), "*/status")
	for _, file := range files {
		if text, err := os.ReadFile(file); err == nil { // or it is gone
			threads = append(threads, parseThread(string(text)))
		}
	}
	return threads
}

func parseThread(status string) (t thread) {
	for line := range strings.Lines(status) {
		name, value, _ := strings.Cut(line, ":")
		switch value = strings.TrimSpace(value); name {
		case "State":
			t.state, _, _ = strings.Cut(value, " ")
		case "SigPnd":
			pending, _ := strconv.ParseUint(value, 16, 64)
			t.killed = pending&(1<<(syscall.SIGKILL-1)) != 0
		}
	}
	t.killed = t.killed || t.state == "D" && !strings.Contains(status, "\nVmSize:")
	return t
}

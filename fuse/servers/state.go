// Package servers finds out, from /proc, what became of the processes that serve mounts.
package servers

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// State is what a process does.
type State int

const (
	Runs    State = iota
	Stopped       // by a signal: it does nothing until another one
	Stuck         // it was killed, and threads of it wait in the kernel, which no signal ends: they never run a line of the program again
)

// StateOf is Runs for a process that has ended, too.
func StateOf(pid int) State {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return Runs // or it ended, which others notice
	}
	switch state, _ := threadStatus(string(text)); state {
	case "T":
		return Stopped
	case "D", "Z":
		if stuckInDeath(pid) {
			return Stuck
		}
	}
	return Runs
}

func stuckInDeath(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
	waits := false
	for _, thread := range threads {
		text, err := os.ReadFile(thread)
		if err != nil {
			continue // it is gone
		}
		state, killed := threadStatus(string(text))
		switch {
		case state == "Z" || state == "X":
		case state == "D" && killed:
			waits = true
		default:
			return false
		}
	}
	return waits
}

// threadStatus reads what a thread does, as a letter, and whether SIGKILL is under way to it or it is exiting: then it has no
// memory any more, and may wait for the mount to close a file.
func threadStatus(text string) (state string, killed bool) {
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(line, ":")
		switch value = strings.TrimSpace(value); name {
		case "State":
			state, _, _ = strings.Cut(value, " ")
		case "SigPnd":
			pending, _ := strconv.ParseUint(value, 16, 64)
			killed = pending&(1<<(syscall.SIGKILL-1)) != 0
		}
	}
	return state, killed || state == "D" && !strings.Contains(text, "\nVmSize:")
}

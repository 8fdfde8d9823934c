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

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// Process is a process at the moment of a [Processes].
type Process struct {
	PID, Parent int
	Name        string
	Zombie      bool // it has ended
}

// ProcessTable is some processes.
type ProcessTable []Process

// Processes returns all processes.
func Processes() ProcessTable { return processesIn("/proc") }

func processesIn(root string) (all ProcessTable) {
	fs, err := procfs.NewFS(root)
	if err != nil {
		return nil
	}
	listed, _ := fs.AllProcs()
	for _, p := range listed {
		if s, err := p.Stat(); err == nil { // or it is gone
			all = append(all, Process{PID: s.PID, Parent: s.PPID, Name: s.Comm, Zombie: s.State == "Z" && s.NumThreads == 1})
		}
	}
	slices.SortFunc(all, func(a, b Process) int { return strings.Compare(strconv.Itoa(a.PID), strconv.Itoa(b.PID)) }) // as ls lists /proc
	return all
}

func (p Process) path(name string) string { return filepath.Join("/proc", strconv.Itoa(p.PID), name) }

// IsServer reports whether a process is one that goosefs has started to serve a cache or a mount.
func (p Process) IsServer() bool {
	line, _ := os.ReadFile(p.path("cmdline"))
	return strings.HasPrefix(string(line), "goosefs\x00serve-")
}

// Descendants returns those of a process that have not ended. It leaves out the ones that skip reports, with their own descendants.
func (t ProcessTable) Descendants(pid int, skip func(Process) bool) (found ProcessTable) {
	for _, p := range t {
		if p.Parent == pid && p.PID != pid && !p.Zombie && !skip(p) {
			found = slices.Concat(found, ProcessTable{p}, t.Descendants(p.PID, skip))
		}
	}
	return found
}

// Writing returns those that have a file below a folder open or mapped for writing. Only root sees the files of other users.
func (t ProcessTable) Writing(folder string) ProcessTable { return t.with(folder, true) }

// Using returns those that have something at or below a folder open, mapped, or as their working directory.
func (t ProcessTable) Using(folder string) ProcessTable { return t.with(folder, false) }

func (t ProcessTable) with(folder string, writing bool) ProcessTable {
	return slices.DeleteFunc(slices.Clone(t), func(p Process) bool { return !p.has(strings.TrimSuffix(folder, "/")+"/", writing) })
}

func (p Process) has(prefix string, writing bool) bool {
	links, _ := host.FindIn(p.path("fd"), "*")
	if !writing {
		links = append(links, p.path("cwd"))
	}
	for _, link := range links {
		if target, _ := os.Readlink(link); strings.HasPrefix(target+"/", prefix) {
			if info, err := os.Lstat(link); err == nil && (!writing || info.Mode()&0o200 != 0) { // the link's mode is that of the descriptor
				return true
			}
		}
	}
	maps, _ := os.ReadFile(p.path("maps"))
	for line := range strings.Lines(string(maps)) {
		if at := strings.Index(line, "/"); at >= 0 && strings.HasPrefix(line[at:], prefix) && (!writing || strings.Contains(line[:at], " rw-s ")) {
			return true
		}
	}
	return false
}

// String names the first few.
func (t ProcessTable) String() string {
	const mostNamed = 5
	var names []string
	for _, p := range t[:min(len(t), mostNamed)] {
		names = append(names, fmt.Sprintf("%q (PID %d)", p.Name, p.PID))
	}
	if len(t) > mostNamed {
		names = append(names, fmt.Sprintf("and %d more", len(t)-mostNamed))
	}
	return strings.Join(names, ", ")
}

// ProcessStat returns the fields starttime and state of /proc/PID/stat.
func ProcessStat(pid int) (start uint64, state byte, err error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return 0, 0, err
	}
	s, err := p.Stat()
	if err != nil {
		return 0, 0, err
	}
	return s.Starttime, s.State[0], nil
}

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

// ServerState is what a process that serves a mount does.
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

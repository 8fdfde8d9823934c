package proc

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"goosefs/internal/host"
)

// FORMERLY Package processes reads the table of this host's processes from /proc. It sends no request to any mount.

// Process is a process at the moment of a [Processes].
type Process struct {
	PID, Parent int
	Name        string
	Zombie      bool // it has ended
}

// ProcessTable is some processes.
type ProcessTable []Process

// Processes returns all processes.
func Processes() (all ProcessTable) {
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		stat, _ := os.ReadFile("/proc/" + e.Name() + "/stat")
		if p, ok := parseStat(pid, string(stat)); ok {
			all = append(all, p)
		}
	}
	return all
}

// parseStat reads a line such as "7 (a b) S 1 ...". The name may have any character.
func parseStat(pid int, stat string) (p Process, ok bool) {
	const threads = 17 // the index of their number, after the name
	open, closed := strings.Index(stat, "("), strings.LastIndex(stat, ")")
	fields := strings.Fields(stat[closed+1:])
	if open < 0 || closed < open || len(fields) <= threads {
		return p, false
	}
	parent, err := strconv.Atoi(fields[1])
	return Process{PID: pid, Parent: parent, Name: stat[open+1 : closed], Zombie: fields[0] == "Z" && fields[threads] == "1"}, err == nil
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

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

// A MountUser is a program that uses a mount.
type MountUser struct {
	PID        int
	Name, Path string // of the program, and of one of its files in the mount
}

func (u MountUser) String() string { return fmt.Sprintf("%s (PID %d): %s", u.Name, u.PID, u.Path) }

// MountUsers lists the programs that have something open at a path or below, are in a directory there, or run or map a file of it. Other users'
// programs are known to root only. The files themselves are not looked at, so a mount that hangs does no harm.
func MountUsers(point string) []MountUser {
	var users []MountUser
	processes, _ := host.FindIn("/proc", "[0-9]*")
	for _, process := range processes {
		pid, err := strconv.Atoi(filepath.Base(process))
		if err != nil || pid == os.Getpid() {
			continue
		}
		if path := usedBy(process, point); path != "" {
			name, _ := os.ReadFile(process + "/comm")
			users = append(users, MountUser{PID: pid, Name: strings.TrimSpace(string(name)), Path: path})
		}
	}
	slices.SortFunc(users, func(a, b MountUser) int { return a.PID - b.PID })
	return users
}

// usedBy is something that a process uses at or below a path.
func usedBy(process, point string) string {
	links, _ := host.FindIn(process+"/fd", "*")
	for _, link := range append(links, process+"/cwd", process+"/exe", process+"/root") {
		if to, err := os.Readlink(link); err == nil && below(to, point) {
			return to
		}
	}
	maps, _ := os.ReadFile(process + "/maps")
	for line := range strings.Lines(string(maps)) {
		if at := strings.Index(line, "/"); at >= 0 && below(strings.TrimSpace(line[at:]), point) {
			return strings.TrimSpace(line[at:])
		}
	}
	return ""
}

func below(path, point string) bool {
	return path == point || strings.HasPrefix(path, strings.TrimSuffix(point, "/")+"/")
}

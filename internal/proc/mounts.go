// Package proc reads /proc: the table of mounts and who uses them (mounts.go), the processes and their states (processes.go), and which
// of them serve a FUSE mount (servers.go). It avoids requests to the mounts themselves, since it is asked about mounts that are dead or hang.
package proc

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"goosefs/internal/host"

	"github.com/moby/sys/mountinfo"
)

// A Mount is a line of mountinfo, the kernel's table of what is mounted; see proc_pid_mountinfo(5).
type Mount struct {
	Dev    string // major:minor
	Point  string
	Type   string
	Source string

	ReadOnly bool
	Owner    uint32 // of a FUSE mount
}

// Mounts returns the mounts that this process sees. Of several at one path the last is on top.
func Mounts() ([]Mount, error) { return readOf("self") }

func readOf(process string) ([]Mount, error) {
	text, err := os.ReadFile("/proc/" + process + "/mountinfo")
	if err != nil {
		return nil, err
	}
	return parse(string(text))
}

// MountAt returns the topmost mount at a path; ok is false if nothing is mounted there.
func MountAt(point string) (m Mount, ok bool, err error) { return atOf("self", point) }

// SameNamespace says whether a process is in this one's mount namespace.
func SameNamespace(pid int) bool {
	theirs, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/mnt", pid))
	ours, _ := os.Readlink("/proc/self/ns/mnt")
	return theirs == ours
}

// Differs says whether a path is another place for a process than for this one: the process is in another mount namespace, as in a
// container, and they do not have the same mount there.
func Differs(pid int, point string) bool {
	if SameNamespace(pid) {
		return false
	}
	ours, mounted, _ := MountAt(point)
	theirs, _, _ := atOf(strconv.Itoa(pid), point)
	return !mounted || theirs.Dev != ours.Dev
}

func atOf(process, point string) (m Mount, ok bool, err error) {
	all, err := readOf(process)
	for _, each := range all {
		if each.Point == point {
			m, ok = each, true
		}
	}
	return m, ok, err
}

// parse lists each mount of a table after the one that it covers. The kernel lists them by age, which differs after MOVE_MOUNT_BENEATH.
func parse(text string) ([]Mount, error) {
	table, err := mountinfo.GetMountsFromReader(strings.NewReader(text), nil)
	if err != nil {
		return nil, fmt.Errorf("mountinfo: %w", err)
	}
	byID := make(map[int]*mountinfo.Info, len(table))
	for _, m := range table {
		byID[m.ID] = m
	}
	all, listed := make([]Mount, 0, len(table)), make(map[*mountinfo.Info]bool, len(table))
	var list func(m *mountinfo.Info)
	list = func(m *mountinfo.Info) {
		if listed[m] {
			return
		}
		listed[m] = true
		if below := byID[m.Parent]; below != nil && below.Mountpoint == m.Mountpoint {
			list(below)
		}
		mount := Mount{
			Dev: fmt.Sprint(m.Major, ":", m.Minor), Point: m.Mountpoint, Type: m.FSType, Source: m.Source,
			ReadOnly: strings.HasPrefix(m.Options, "ro"),
		}
		_, user, _ := strings.Cut(m.VFSOptions, ",user_id=")
		fmt.Sscanf(user, "%d", &mount.Owner)
		all = append(all, mount)
	}
	for _, m := range table {
		list(m)
	}
	return all, nil
}

// ResolvePoint returns a path as the table would have it: absolute, without symbolic links. Unlike [filepath.EvalSymlinks], it sends no
// request to a mount at that path, which may be dead or hang. Missing names and links that lead nowhere stay as they are.
func ResolvePoint(path string) string {
	abs, err := filepath.Abs(path)
	if err != nil {
		return path // the working directory is gone
	}
	links := 40 // the kernel follows no more
	resolved, _ := walk("/", abs, &links)
	return resolved
}

func walk(at, path string, links *int) (resolved string, exists bool) {
	if filepath.IsAbs(path) {
		at = "/"
	}
	for name := range strings.SplitSeq(path, "/") {
		at = filepath.Join(at, name)
		target, err := os.Readlink(at)
		if exists = err != nil && !errors.Is(err, fs.ErrNotExist); err == nil && *links > 0 {
			*links--
			if target, exists = walk(filepath.Dir(at), target, links); exists {
				at = target
			}
		}
	}
	return at, exists
}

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

// Only fdinfo and mountinfo are read here. The links of a process wait while it is in exec, and exec waits for the mount when it closes a file.

// Sees says whether this process can see the descriptors of a thread. It cannot in a pod, nor those of another user.
func Sees(thread uint32) bool {
	_, err := os.ReadDir(fmt.Sprintf("/proc/%d/fdinfo", thread))
	return err == nil
}

// MayBeWritten says whether a process has a file open for writing. dev is as in mountinfo.
func MayBeWritten(dev string, ino uint64) bool {
	descriptors, _ := host.FindIn("/proc", "[0-9]*/fdinfo/*")
	return slices.ContainsFunc(descriptors, func(name string) bool {
		info, _ := os.ReadFile(name) // or it has been closed
		mount, writes := writesTo(string(info), ino)
		if !writes {
			return false
		}
		mounts, _ := os.ReadFile(filepath.Join(name, "../../mountinfo"))
		return mayBeOf(string(mounts), mount, dev)
	})
}

// writesTo reads the fdinfo of a descriptor, and gives the id of its mount. Before Linux 5.14 that names no inode, so it may be any.
func writesTo(info string, ino uint64) (mount string, writes bool) {
	for line := range strings.Lines(info) {
		name, value, _ := strings.Cut(line, ":")
		switch value = strings.TrimSpace(value); name {
		case "flags":
			flags, _ := strconv.ParseUint(value, 8, 64)
			writes = flags&syscall.O_ACCMODE != syscall.O_RDONLY
		case "mnt_id":
			mount = value
		case "ino":
			return mount, writes && value == strconv.FormatUint(ino, 10)
		}
	}
	return mount, writes
}

// mayBeOf is false if a process's mountinfo shows a mount with another device. It does not list a detached one.
func mayBeOf(mounts, mount, dev string) bool {
	for line := range strings.Lines(mounts) {
		if fields := strings.Fields(line); len(fields) > 2 && fields[0] == mount {
			return fields[2] == dev
		}
	}
	return true
}

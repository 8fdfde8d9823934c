package proc

import (
	"fmt"
	"os"
	"strconv"
	"strings"
)

// FORMERLY Package mountinfo reads /proc/self/mountinfo, the kernel's table of what is mounted; see proc_pid_mountinfo(5).

// A Mount is a line of the table.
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

// An entry is a mount with its place in the tree of mounts.
type entry struct {
	Mount
	id, parent string
}

func parse(text string) ([]Mount, error) {
	var all []entry
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		dash := 6 // after it come any number of optional fields and a dash
		for dash < len(fields) && fields[dash] != "-" {
			dash++
		}
		if dash+2 >= len(fields) {
			return nil, fmt.Errorf("mountinfo: cannot read %q", line)
		}
		var owner uint32
		_, user, _ := strings.Cut(fields[len(fields)-1], ",user_id=")
		fmt.Sscanf(user, "%d", &owner)
		all = append(all, entry{id: fields[0], parent: fields[1], Mount: Mount{
			ReadOnly: strings.HasPrefix(fields[5], "ro"),
			Owner:    owner,
			Dev:      fields[2],
			Point:    unescape(fields[4]),
			Type:     fields[dash+1],
			Source:   unescape(fields[dash+2]),
		}})
	}
	return stacked(all), nil
}

// stacked lists each mount after the one that it covers. The kernel lists them by age, which differs after MOVE_MOUNT_BENEATH.
func stacked(table []entry) []Mount {
	index := make(map[string]int, len(table))
	for i, e := range table {
		index[e.id] = i
	}
	all, listed := make([]Mount, 0, len(table)), make([]bool, len(table))
	var list func(i int)
	list = func(i int) {
		if listed[i] {
			return
		}
		listed[i] = true
		if below, ok := index[table[i].parent]; ok && table[below].Point == table[i].Point {
			list(below)
		}
		all = append(all, table[i].Mount)
	}
	for i := range table {
		list(i)
	}
	return all
}

// unescape undoes the kernel's octal escapes of white space and backslashes.
func unescape(s string) string {
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] == '\\' && i+3 < len(s) {
			if c, err := strconv.ParseUint(s[i+1:i+4], 8, 8); err == nil {
				b.WriteByte(byte(c))
				i += 3
				continue
			}
		}
		b.WriteByte(s[i])
	}
	return b.String()
}

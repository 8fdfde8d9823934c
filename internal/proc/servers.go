package proc

import (
	"debug/buildinfo"
	"encoding/binary"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"goosefs/internal/host"

	"golang.org/x/sys/unix"
)

// A process that is killed while it tells the kernel of a change may leave threads behind that wait for an answer only it could give. They
// keep the connection of the mount open, and all programs that use the mount hang.

// AbortUnserved ends the connection of a FUSE mount if no process has it that could still answer. Programs get errors then, and the mount
// stays. It does nothing where it cannot see all processes, as in a container.
func AbortUnserved(m Mount) (aborted bool) {
	for range 2 { // one scan can miss a descriptor that a starting server moves to another number
		if m.Dev == "" || !seesAll() || served(m) {
			return false
		}
	}
	return Abort(m)
}

// Abort ends the connection of a FUSE mount, whichever processes have it. Root may, and the user that mounted.
func Abort(m Mount) (aborted bool) {
	if os.Geteuid() != 0 {
		_, connection, _ := strings.Cut(m.Dev, ":")
		return os.WriteFile("/sys/fs/fuse/connections/"+connection+"/abort", []byte("1"), 0) == nil
	}
	root, err := unix.Open(m.Point, unix.O_PATH|unix.O_CLOEXEC, 0) // asks nobody, and keeps the mount in use
	if err != nil {
		return false
	}
	defer unix.Close(root)
	return unix.Unmount(m.Point, unix.MNT_FORCE) == unix.EBUSY
}

// seesAll says whether this process is root in the first namespace of processes.
func seesAll() bool {
	const first = "pid:[4026531836]" // PROC_PID_INIT_INO of linux/proc_ns.h
	namespace, err := os.Readlink("/proc/self/ns/pid")
	return err == nil && namespace == first && os.Geteuid() == 0
}

// served says whether a process that runs has the connection of a mount open.
func served(m Mount) bool {
	named := sync.OnceValue(host.NamesConnections) // then a descriptor without a name has no connection, as when its process is about to mount
	processes, _ := host.FindIn("/proc", "[0-9]*")
	for _, process := range processes {
		pid, _ := strconv.Atoi(filepath.Base(process))
		has, certain, _ := hasConnection(pid, m)
		if has && ServerStateOf(pid) != Stuck && (certain || !named() && (m.Type != ourType || mayBelongTo(pid, m.Dev))) {
			return true
		}
	}
	return false
}

const ourType = "fuse.goosefs-fuse"

// mayBelongTo reports whether a process may hold or serve the goosefs mount with a device number. Such a process has the mount's shared
// memory open, unless it runs the first release, which had none. In doubt the answer is true.
func mayBelongTo(pid int, dev string) bool {
	process, ofOthers := "/proc/"+strconv.Itoa(pid), false
	files, _ := host.FindIn(process+"/fd", "*")
	for _, file := range files {
		if to, _ := os.Readlink(file); to != "/memfd:"+MountMemoryName+" (deleted)" {
			continue
		}
		recorded := ""
		if memory, err := os.Open(file); err == nil {
			recorded = RecordedDevice(memory)
			memory.Close()
		}
		if recorded == "" || recorded == dev {
			return true
		}
		ofOthers = true
	}
	return !ofOthers && mayBeGoosefs(process+"/exe")
}

// mayBeGoosefs reports whether a program is goosefs, under any name, or cannot be read.
func mayBeGoosefs(path string) bool {
	program, err := os.Open(path)
	if err != nil {
		return true
	}
	defer program.Close()
	info, err := buildinfo.Read(program)
	return err == nil && info.Main.Path == "goosefs"
}

// MayServe says whether a process has the connection of a FUSE mount open, or does not show its files to this one.
func MayServe(pid int, m Mount) bool {
	has, _, hidden := hasConnection(pid, m)
	return has || hidden
}

// hasConnection says whether a process has the connection of a mount open. On kernels that do not tell which one it has, that is any,
// and certain is false.
func hasConnection(pid int, m Mount) (has, certain, hidden bool) {
	_, connection, _ := strings.Cut(m.Dev, ":")
	process := "/proc/" + strconv.Itoa(pid)
	files, err := os.ReadDir(process + "/fd")
	hidden = os.IsPermission(err)
	for _, file := range files {
		if to, err := os.Readlink(process + "/fd/" + file.Name()); to != "/dev/fuse" {
			hidden = hidden || os.IsPermission(err)
			continue
		}
		text, err := os.ReadFile(process + "/fdinfo/" + file.Name())
		if err != nil {
			continue // it is gone
		}
		_, number, tells := strings.Cut(string(text), "fuse_connection:")
		if number, _, _ = strings.Cut(number, "\n"); tells && strings.TrimSpace(number) == connection {
			return true, true, false
		}
		has = has || !tells
	}
	return has, false, hidden
}

// A Fallback is a process that serves a mount with the program of its holder, because the installed program could not.
type Fallback struct {
	PID   int
	Point string
}

// Fallbacks lists those of this host, except the ones that run the same program as this process.
//
// They are recognized from outside, since they run another program. Holders start them as /proc/self/exe, so the
// kernel calls them "exe". The program renames only its first thread, and by then Go's runtime has started others.
func Fallbacks() []Fallback { return fallbacksIn("/proc") }

func fallbacksIn(proc string) (found []Fallback) {
	own, _ := os.Stat(proc + "/self/exe")
	processes, _ := host.FindIn(proc, "[0-9]*")
	for _, process := range processes {
		if !isNamed(process, "goosefs") {
			continue
		}
		line, _ := os.ReadFile(process + "/cmdline")
		threads, _ := host.FindIn(process+"/task", "*")
		if !strings.HasPrefix(string(line), "goosefs\x00serve-mount\x00") || !slices.ContainsFunc(threads, func(thread string) bool { return isNamed(thread, "exe") }) {
			continue
		}
		if program, err := os.Stat(process + "/exe"); err == nil && os.SameFile(program, own) {
			continue
		}
		pid, _ := strconv.Atoi(filepath.Base(process))
		_, operands, _ := strings.Cut(string(line), "\x00--\x00")
		point, _, _ := strings.Cut(operands, "\x00")
		found = append(found, Fallback{pid, point})
	}
	return found
}

// isNamed reports whether a process or thread, given by its folder in /proc, has a name.
func isNamed(folder, name string) bool {
	text, _ := os.ReadFile(folder + "/comm")
	return string(text) == name+"\n"
}

// The layout of the memory that the processes of a mount share, as far as other processes rely on it.
const (
	MountMemoryName   = "goosefs-mount" // of the memfd
	MountMemoryFormat = 3               // in its first four bytes, once a process has mapped it
	DeviceOffset      = 1097760
	DeviceSize        = 24
)

// RecordedDevice returns the device number, as in mountinfo. It is empty if none is recorded, or the memory has another format.
func RecordedDevice(memory io.ReaderAt) string {
	var format [4]byte
	var text [DeviceSize]byte
	_, _ = memory.ReadAt(format[:], 0) // the file may end early
	if f := binary.NativeEndian.Uint32(format[:]); f != 0 && f != MountMemoryFormat {
		return ""
	}
	n, _ := memory.ReadAt(text[:], DeviceOffset)
	return unix.ByteSliceToString(text[:n])
}

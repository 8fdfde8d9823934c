package proc

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"goosefs/internal/host"
)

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

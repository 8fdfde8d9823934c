// Package need skips a test that does not fit the run or the machine.
//
// With -short, tests need only Go, work without root and are quick. Every other test starts with [Long], [Root] or [Installed], in the
// top-level test: the full run consists of exactly the tests that -short skipped. So no test may shrink under -short instead.
package need

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"

	"goosefs/test/program"
)

// Long skips the test under -short. The reason says what makes it long, or what it needs.
func Long(t testing.TB, reason string) {
	t.Helper()
	if testing.Short() {
		t.Skip("not with -short: " + reason)
	}
}

// Root skips the test under -short, and for users other than root.
func Root(t testing.TB) {
	t.Helper()
	Long(t, "needs root")
	if os.Geteuid() != 0 {
		program.Need(t, errors.New("needs root"))
	}
}

// Installed skips the test under -short, and if one of the programs is not in the PATH.
func Installed(t testing.TB, programs ...string) {
	t.Helper()
	Long(t, "needs "+strings.Join(programs, ", "))
	for _, name := range programs {
		_, err := exec.LookPath(name)
		program.Need(t, err)
	}
}

// Mount skips the test if this user cannot mount a FUSE file system.
func Mount(t testing.TB) {
	t.Helper()
	device, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	program.Need(t, err)
	device.Close()
	if os.Geteuid() != 0 {
		_, err = exec.LookPath("fusermount3")
		program.Need(t, err)
	}
}

// Package program builds goosefs once for the tests of a package, which run it as users do.
package program

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// variable names the program under test, for all tests: one that is there already, or the one that Main builds.
const variable = "GOOSEFS_TEST_BINARY"

// Main builds the program, static, and runs a package's tests. It returns what the process ends with; call it in TestMain,
// when flags are parsed.
func Main(m *testing.M) int { return With(m.Run) }

// With is [Main] for another way to run the tests.
func With(run func() int) int {
	if os.Getenv(variable) != "" {
		return run()
	}
	dir, err := os.MkdirTemp("", "goosefs-program-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	path, err := build(dir)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	os.Setenv(variable, path)
	return run()
}

func build(dir string) (path string, err error) {
	path = filepath.Join(dir, "goosefs")
	cmd := exec.Command("go", "build", "-trimpath", "-o", path, "goosefs")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("go build: %w\n%s", err, out)
	}
	return path, nil
}

// Path returns the path of the program under test. In a package without [Main] it builds the program for this test. The second argument
// is ignored.
func Path(t testing.TB, _ string) string {
	t.Helper()
	path, err := filepath.Abs(os.Getenv(variable))
	if os.Getenv(variable) == "" {
		path, err = build(t.TempDir())
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// Need ends a test for want of something on this machine: it skips, or fails where everything is to be tested.
func Need(t testing.TB, err error) {
	t.Helper()
	if err == nil {
		return
	}
	if os.Getenv("GOOSEFS_TEST_ALL") == "1" {
		t.Fatal(err)
	}
	t.Skip(err)
}

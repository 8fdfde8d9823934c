package kernels

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"goosefs/test/isolate"
	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/wait"
)

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(program.With(func() int { return isolate.Run(m) }))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is a folder with the source src, and mounts of that.
type site struct {
	*testing.T
	dir, program string
}

func newSite(t *testing.T) site {
	need.Root(t)
	need.Mount(t)
	s := site{t, t.TempDir(), program.Path(t, "")}
	s.sh("mkdir src; echo old >src/file")
	return s
}

func (s site) path(name string) string { return filepath.Join(s.dir, name) }

// command is a script in which $G is the program.
func (s site) command(script string) *exec.Cmd {
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir, cmd.Env = s.dir, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + s.dir, "G=" + s.program}
	return cmd
}

func (s site) sh(script string) string {
	s.Helper()
	out, err := s.command(script).CombinedOutput()
	if err != nil {
		s.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

func (s site) want(script, output string) {
	s.Helper()
	if got := s.sh(script); got != output {
		s.Fatalf("%s: %q, want %q", script, got, output)
	}
}

func (s site) await(script string) {
	s.Helper()
	wait.NoError(s, script, func() error { return s.command(script).Run() })
}

// mount returns the process that holds the mount.
func (s site) mount(point, options string) *program.Process {
	s.Helper()
	return s.mountBy("exec", point, options)
}

func (s site) mountBy(wrapper, point, options string) *program.Process {
	s.Helper()
	s.unmountLater(point)
	holder := program.Start(s, point, s.command(wrapper+" $G mount -f ./src "+point+" --cache cache-"+point+" -o "+options))
	holder.Await(s, "is mounted at")
	return holder
}

func (s site) unmountLater(point string) {
	s.Cleanup(func() { syscall.Unmount(s.path(point), syscall.MNT_DETACH) })
}

// server returns the id of a holder's child.
func (s site) server(holder *program.Process) int {
	s.Helper()
	all, _ := filepath.Glob("/proc/[0-9]*/status")
	for _, name := range all {
		if status, _ := os.ReadFile(name); strings.Contains(string(status), "\nPPid:\t"+strconv.Itoa(holder.Pid())+"\n") {
			pid, err := strconv.Atoi(filepath.Base(filepath.Dir(name)))
			must(s.T, err)
			return pid
		}
	}
	s.Fatal("no process serves the mount")
	return 0
}

package mount

import (
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/conf"
	"goosefs/roles/shell"
	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/shelltest"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"
)

func umount(path string) (stderr string, code int) {
	_, stderr, code = shelltest.Run(func(args []string) (*cli.App, []string) {
		deps := shell.Deps{Conf: func(*cli.Context) (*conf.Conf, error) { return conf.Defaults(), nil }}
		return &cli.App{Name: "goosefs", Commands: shell.Commands(deps)}, args
	}, "goosefs-fuse", "umount", path)
	return stderr, code
}

// A container may have a mount of its own at the same path. Its process is ended only if the host sees that very mount.
func TestUmountLeavesMountsOfContainers(t *testing.T) {
	need.Root(t)
	for _, c := range []struct {
		name, script string
		ends         bool
	}{
		{"its own mount", `umount -icl "$1" && mount -t tmpfs none "$1" && echo && read line`, false},
		{"the host's mount", "echo && read line", true},
	} {
		dir := t.TempDir()
		program.Need(t, unix.Mount("none", dir, "tmpfs", 0, "")) // only root can
		check(t, unix.Unmount(dir, unix.MNT_DETACH))
		host, err := fuse.Attach(t.Context(), nil, dir, fuse.Options{})
		program.Need(t, err)
		defer unix.Unmount(dir, unix.MNT_DETACH)
		defer host.Close()
		server := &exec.Cmd{ // a shell with the command line of a mount
			Path: "/bin/sh", Args: []string{"goosefs", "fuse", dir}, Dir: t.TempDir(), ExtraFiles: []*os.File{host.Device},
			SysProcAttr: &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS},
		}
		in, inErr := server.StdinPipe()
		out, outErr := server.StdoutPipe()
		check(t, inErr, outErr, os.WriteFile(server.Dir+"/fuse", []byte(c.script), 0o644), server.Start())
		_, err = out.Read(make([]byte, 1))
		check(t, err)
		stderr, code := umount(dir)
		io.WriteString(in, "\n") // ends it well, if it still runs
		if err := server.Wait(); (err != nil) != c.ends || code != 0 {
			t.Errorf("%s: the process ends with %v; exit %d, %q", c.name, err, code, stderr)
		}
	}
}

func TestUmountLeavesOtherFileSystems(t *testing.T) {
	need.Root(t)
	dir := t.TempDir()
	program.Need(t, unix.Mount("none", dir, "tmpfs", 0, ""))
	t.Cleanup(func() { unix.Unmount(dir, unix.MNT_DETACH) })
	check(t, os.WriteFile(dir+"/f", []byte("kept"), 0o644))
	for path, want := range map[string]string{dir: "type tmpfs", t.TempDir(): "nothing is mounted"} {
		if stderr, code := umount(path); code == 0 || !strings.Contains(stderr, want) {
			t.Errorf("exit %d, %q, want %q", code, stderr, want)
		}
	}
	readOnce(t, dir+"/f", []byte("kept"))
}

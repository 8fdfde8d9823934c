package mount

import (
	"os"
	"strings"
	"testing"

	"goosefs/conf"
	"goosefs/shell"
	"goosefs/shell/shelltest"
	"goosefs/test/program"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"
)

func TestUmountLeavesOtherFileSystems(t *testing.T) {
	dir := t.TempDir()
	program.Need(t, unix.Mount("none", dir, "tmpfs", 0, ""))
	t.Cleanup(func() { unix.Unmount(dir, unix.MNT_DETACH) })
	check(t, os.WriteFile(dir+"/f", []byte("kept"), 0o644))
	commands := func(args []string) (*cli.App, []string) {
		deps := shell.Deps{Conf: func(*cli.Context) (*conf.Conf, error) { return conf.Defaults(), nil }}
		return &cli.App{Name: "goosefs", Commands: shell.Commands(deps)}, args
	}
	for path, want := range map[string]string{dir: "type tmpfs", t.TempDir(): "nothing is mounted"} {
		if _, stderr, code := shelltest.Run(commands, "goosefs-fuse", "umount", path); code == 0 || !strings.Contains(stderr, want) {
			t.Errorf("exit %d, %q, want %q", code, stderr, want)
		}
	}
	readOnce(t, dir+"/f", []byte("kept"))
}

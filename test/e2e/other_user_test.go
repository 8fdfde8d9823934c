package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// Root's mount lets in all users of the host. They get no more of a local folder through it than they have on the host.
func TestOtherUserGainsNothingThroughTheMount(t *testing.T) {
	need.Mount(t)
	need.Root(t)
	const other, host = 4321, "127.78.0.4"
	home := publicDir(t)
	at := func(name string) string { return filepath.Join(home, name) }
	for name, mode := range map[string]uint32{"data/pub": 0o755, "data/priv": 0o700, "data/tmp": 0o1777, "data/later": 0o755, "closed/data": 0o755} {
		must(t, os.MkdirAll(at(name), 0o755))
		must(t, os.WriteFile(at(name+"/f"), []byte("text"), 0o644))
		must(t, syscall.Chmod(at(name), mode))
	}
	must(t, os.Chmod(at("closed"), 0o700))
	must(t, os.Symlink("../priv/f", at("data/pub/link")))
	must(t, os.Symlink("../tmp/f", at("data/pub/fine")))
	must(t, os.WriteFile(at("data/pub/none"), nil, 0))
	must(t, os.WriteFile(at("data/pub/list"), nil, 0o644))
	list := []byte{2, 0, 0, 0}
	for _, e := range [][2]byte{{0x01, 6}, {0x02, 0}, {0x04, 4}, {0x10, 4}, {0x20, 4}} { // u::rw,u:4321:-,g::r,m::r,o::r
		list = append(list, e[0], 0, e[1], 0, other&0xff, other>>8, 0, 0)
	}
	if err := unix.Setxattr(at("data/pub/list"), "system.posix_acl_access", list, 0); err != unix.ENOTSUP {
		must(t, err)
	}

	properties := defines([]string{
		"goosefs.master.hostname=" + host, "goosefs.worker.hostname=" + host, "goosefs.work.dir=" + at("cluster"),
		fmt.Sprintf("goosefs.master.rpc.port=%d", freePort(t)), fmt.Sprintf("goosefs.master.embedded.journal.port=%d", freePort(t)),
		fmt.Sprintf("goosefs.worker.rpc.port=%d", freePort(t)),
	})
	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.Command(executable(t), append(append([]string{name}, properties...), args...)...)
		cmd.Env = environment("GOOSEFS_CONF_DIR=" + home)
		return cmd
	}
	fs := func(args ...string) {
		t.Helper()
		if out, err := command("fs", args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	program.Start(t, "local", command("local", "-Dgoosefs.security.owner.only=false", "--dir", at("cluster"), at("data"))).Await(t, "goosefs serves")
	fs("mount", "/behind", at("closed/data"))
	t.Cleanup(func() { unmount(at("mnt")) })
	program.Start(t, "fuse", command("fuse", "-o", "rw", at("mnt")))
	wait.Until(t, "it is mounted", func() bool { return mountedAt(at("mnt")) != "" })

	may := func(program, name string) bool {
		cmd := exec.Command(program, at(name))
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: other, Gid: other}}
		return cmd.Run() == nil
	}
	if !may("cat", "mnt/pub/f") || !may("cat", "mnt/later/f") {
		t.Fatal("the other user cannot read what is public")
	}
	for _, c := range [][2]string{{"cat", "pub/link"}, {"cat", "pub/fine"}, {"cat", "pub/list"}, {"cat", "pub/none"}, {"cat", "priv/f"}, {"unlink", "tmp/f"}} {
		if onHost, through := may(c[0], "data/"+c[1]), may(c[0], "mnt/"+c[1]); onHost != through {
			t.Errorf("%s %s: %v on the host, %v through the mount", c[0], c[1], onHost, through)
		}
	}
	if _, err := os.ReadFile(at("mnt/behind/f")); err != nil || may("cat", "mnt/behind/f") {
		t.Errorf("a folder in a closed one is not for root alone: %v", err)
	}
	for _, mode := range []os.FileMode{0o700, 0o755} {
		must(t, os.Chmod(at("data/later"), mode))
		fs("ls", "-f", "/")
		wait.Until(t, "the mount follows a chmod on the host", func() bool { return may("cat", "mnt/later/f") == (mode == 0o755) })
	}
}

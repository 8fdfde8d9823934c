package e2e_test

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"goosefs/fuse"
	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// detachInUse unmounts lazily while a program is in the mount. leave ends that program.
func detachInUse(t *testing.T, point string) (leave func()) {
	user := program.Start(t, "user", exec.Command("sh", "-c", `cd "$0" && echo inside && exec sleep 600`, point))
	user.Await(t, "inside")
	must(t, unmount(point))
	return func() {
		user.Signal(syscall.SIGKILL)
		user.Wait(t)
	}
}

// goosefs umount also waits for the changes of a mount that was at the same point before.
func TestUmountWaitsForAnEarlierMount(t *testing.T) {
	need.Long(t, "runs whole clusters")
	o := newOneLine(t)
	o.expect(o.mounting("a", "-o", "rw"), 0, "is mounted")
	o.hold()
	arrived := o.write("a", 1)
	leave := detachInUse(t, o.path("a"))
	o.expect(o.mounting("a"), 0, "is mounted")
	leave()
	p := program.Start(t, "umount", o.command("umount", "a"))
	p.Await(t, "waiting for the under file system: ")
	if o.release(); p.Wait(t) != 0 {
		t.Error("umount fails")
	}
	arrived()
}

// clusterCommands mounts at "a", and makes commands for the cluster of that mount.
func (o *oneLine) clusterCommands() func(args ...string) *exec.Cmd {
	o.expect(o.mounting("a"), 0, "is mounted")
	dir, _ := o.server()
	return func(args ...string) *exec.Cmd {
		cmd := o.command(args...)
		cmd.Args[0], cmd.Env = "goosefs", append(cmd.Env, "GOOSEFS_CONF_DIR="+dir)
		return cmd
	}
}

// goosefs-fuse mount reports only a mount of its own: not a dead one, and not that of a command which started with it.
func TestFuseScriptReportsItsOwnMount(t *testing.T) {
	need.Long(t, "runs whole clusters")
	o := newOneLine(t)
	command := o.clusterCommands()
	mount := func() *exec.Cmd { return command("goosefs-fuse", "mount", "-Dgoosefs.logs.dir="+t.TempDir(), "b") }
	for _, dead := range []bool{false, true} {
		if dead {
			c, err := fuse.Attach(t.Context(), nil, o.path("b"), fuse.Options{})
			must(t, err)
			must(t, c.Close())
		}
		var all []*program.Process
		for range 4 {
			all = append(all, program.Start(t, "goosefs-fuse", mount()))
		}
		mounted := 0
		for _, p := range all {
			if p.Wait(t) == 0 {
				mounted++
			} else if !strings.Contains(p.Out.String(), "already mounted there") {
				t.Errorf("the refusal: %s", p.Out)
			}
		}
		if mounted != 1 || !o.shows("b/file", "old") {
			t.Errorf("over a dead mount: %v; %d commands report a mount", dead, mounted)
		}
		o.expect(command("goosefs-fuse", "umount", "b"), 0, "")
	}
	if os.Geteuid() == 0 {
		must(t, unix.Mount("none", o.path("b"), "tmpfs", 0, ""))
		defer unmount(o.path("b"))
		o.expect(mount(), 255, "type tmpfs")
	}
}

// goosefs-fuse umount ends the mount that its path shows: no detached one, and no covered one.
func TestFuseScriptEndsTheMountInView(t *testing.T) {
	need.Long(t, "runs whole clusters")
	o := newOneLine(t)
	command := o.clusterCommands()
	must(t, os.Symlink("b", o.path("link")))
	earlier := program.Start(t, "fuse", command("fuse", "b"))
	earlier.Await(t, "mount is up")
	defer detachInUse(t, o.path("b"))()
	o.expect(command("goosefs-fuse", "mount", "-Dgoosefs.logs.dir="+o.home, "link"), 0, "mounted at")

	if os.Geteuid() == 0 {
		must(t, unix.Mount("none", o.path("b"), "tmpfs", 0, ""))
		r := run(t, command("goosefs-fuse", "umount", "b"))
		must(t, unmount(o.path("b")))
		if r.code == 0 || !strings.Contains(r.stderr, "type tmpfs") || !o.shows("b/file", "old") {
			t.Errorf("a covered mount: exit code %d, %s", r.code, r.stderr)
		}
	}
	o.expect(command("goosefs-fuse", "umount", "link"), 0, "")
	if kind := mountedAt(o.path("b")); kind != "" || strings.Contains(earlier.Out.String(), "stopping") {
		t.Errorf("%q is still mounted, or the earlier mount was stopped:\n%s", kind, earlier.Out)
	}
}

// A new leader grants no lock until mounts have reported theirs. After goosefs umount there are none to wait for.
func TestFirstLockAfterARemount(t *testing.T) {
	need.Long(t, "runs whole clusters")
	o := newOneLine(t)
	locksWait := func() bool {
		o.expect(o.mounting("a", "-o", "rw"), 0, "is mounted")
		dir, _ := o.server()
		log, err := os.ReadFile(dir + "/mount.log")
		must(t, err)
		waits := strings.Split(string(log), "locksWait=")
		return !strings.HasPrefix(waits[len(waits)-1], "0s")
	}
	lock := func() { o.expect(exec.Command("flock", o.path("a", "lock"), "true"), 0, "") }
	if locksWait() {
		t.Error("the first leader waits")
	}
	wait.Until(t, "locks do not wait", func() bool { // on a busy host, a mount may end before the master has heard of it
		lock()
		o.expect(o.command("umount", "a"), 0, "")
		return !locksWait()
	})
	lock()
	_, pid := o.server()
	must(t, syscall.Kill(pid, syscall.SIGKILL))
	wait.Until(t, "the mount is dead", func() bool { return syscall.Statfs(o.path("a"), new(syscall.Statfs_t)) == syscall.ENOTCONN })
	if !locksWait() {
		t.Error("locks do not wait for a mount whose session has not ended")
	}
}

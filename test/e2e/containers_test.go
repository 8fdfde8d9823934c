package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"goosefs/test/need"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// A container in a user namespace sees the owners that others see, and what it makes belongs to its users as it knows them.
func TestIDMappedMount(t *testing.T) {
	need.Root(t)
	t.Parallel()
	o := newOneLine(t)
	o.expect(o.mounting("a", "-o", "rw", "--allow-other"), 0, "")
	must(t, os.Mkdir(o.path("a", "home"), 0o755))
	must(t, os.Chown(o.path("a", "home"), 4321, 8765))

	ids := []syscall.SysProcIDMap{{ContainerID: 0, HostID: 200000, Size: 65536}}
	inContainer := func(uid, gid uint32, script string) *exec.Cmd {
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir, cmd.SysProcAttr = o.home, &syscall.SysProcAttr{
			Cloneflags: unix.CLONE_NEWUSER, UidMappings: ids, GidMappings: ids, GidMappingsEnableSetgroups: true, Credential: &syscall.Credential{Uid: uid, Gid: gid},
		}
		return cmd
	}
	holder := inContainer(0, 0, "exec sleep 600")
	if err := holder.Start(); err != nil {
		t.Skip("this kernel has no id-mapped FUSE mounts:", err)
	}
	defer func() { holder.Process.Kill(); holder.Wait() }()
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/user", holder.Process.Pid))
	must(t, err)
	defer namespace.Close()
	var uts unix.Utsname
	var major, minor int
	must(t, unix.Uname(&uts))
	if fmt.Sscanf(unix.ByteSliceToString(uts.Release[:]), "%d.%d", &major, &minor); major*100+minor < 612 {
		t.Skip("this kernel has no id-mapped FUSE mounts")
	}
	tree, err := unix.OpenTree(unix.AT_FDCWD, o.path("a"), unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	must(t, err)
	defer unix.Close(tree)
	must(t, unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP, Userns_fd: uint64(namespace.Fd())}))
	must(t, os.Mkdir(o.path("mapped"), 0o755))
	must(t, unix.MoveMount(tree, "", unix.AT_FDCWD, o.path("mapped"), unix.MOVE_MOUNT_F_EMPTY_PATH))
	defer unix.Unmount(o.path("mapped"), unix.MNT_DETACH)

	o.expect(inContainer(0, 0, "cd mapped; cat file; printf root >root; stat -c ' %u:%g' home"), 0, "old 4321:8765")
	o.expect(inContainer(4321, 8765, `cd mapped/home; mkdir d; printf home/ >d/new; mv d/new f; printf f >>f; chmod 600 f; ln f hard; ln -s f soft; mkfifo pipe
		stat -c %u:%g d f hard soft pipe | uniq`), 0, "4321:8765\n")
	o.expect(inContainer(4322, 8765, "cat mapped/home/f"), 1, "Permission denied")
	for name, want := range map[string][2]uint32{"root": {0, 0}, "home/d": {4321, 8765}, "home/f": {4321, 8765}, "home/soft": {4321, 8765}, "home/pipe": {4321, 8765}} {
		var st unix.Stat_t
		if err := unix.Lstat(o.path("a", name), &st); err != nil || [2]uint32{st.Uid, st.Gid} != want {
			t.Errorf("outside, %s belongs to %d:%d: %v", name, st.Uid, st.Gid, err)
		}
	}
	o.expect(o.command("fs", "flush", "a"), 0, "")
	o.wantStored("root", "home/f")
}

// A helper mounts, and passes the connection to a process that could not have.
func TestMountOfAHelper(t *testing.T) {
	need.Root(t)
	t.Parallel()
	const user = 54321
	o := newOneLine(t)
	must(t, os.Chown(o.home, user, user))
	asUser := func(cmd *exec.Cmd) *exec.Cmd {
		cmd.Dir, cmd.SysProcAttr = o.home, &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: user, Gid: user}}
		return cmd
	}
	mounted := func(point string, cmd *exec.Cmd) *exec.Cmd {
		device, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
		must(t, err)
		must(t, os.MkdirAll(o.path(point), 0o755))
		must(t, unix.Mount("fuse", o.path(point), "fuse", unix.MS_NOSUID|unix.MS_NODEV, fmt.Sprintf("fd=%d,rootmode=40000,user_id=%d,group_id=%[2]d", device.Fd(), user)))
		t.Cleanup(func() {
			device.Close()
			unix.Unmount(o.path(point), unix.MNT_FORCE|unix.MNT_DETACH)
		})
		cmd.ExtraFiles = []*os.File{device}
		return asUser(cmd)
	}
	shell := func(script string) *exec.Cmd { return asUser(exec.Command("sh", "-ec", script)) }

	o.expect(asUser(o.mounting("/dev/fd/3")), 2, "is not an open /dev/fuse")

	// As Apptainer runs it. The end of the mount ends the process, which stores what is pending.
	foreground := mounted("first", o.mounting("/dev/fd/3", "-f", "-o", "rw"))
	must(t, foreground.Start())
	o.expect(shell("cat first/file; printf one >first/one"), 0, "old")

	background := mounted("second", o.mounting("/dev/fd/3"))
	o.expect(background, 0, "is mounted at /dev/fd/")
	o.expect(shell("cat second/file; touch second/new"), 1, "Read-only file system")

	must(t, unix.Unmount(o.path("first"), unix.MNT_DETACH))
	must(t, foreground.Wait())
	o.wantStored("one")

	// A signal ends the process, although it cannot unmount.
	foreground = mounted("first", o.mounting("/dev/fd/3", "-f", "-o", "rw"))
	must(t, foreground.Start())
	o.expect(shell("printf two >first/two"), 0, "")
	must(t, foreground.Process.Signal(syscall.SIGTERM))
	must(t, foreground.Wait())
	o.wantStored("two")

	must(t, unix.Unmount(o.path("second"), unix.MNT_DETACH))
	wait.Until(t, "the process in the background ends", func() bool {
		locks, _ := filepath.Glob(o.path("cache", "*", "goosefs-mount.lock"))
		return len(locks) == 2 && !slices.ContainsFunc(locks, isLocked)
	})
}

func isLocked(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	return unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &lock) == nil && lock.Type != unix.F_UNLCK
}

// As in the sidecar of a Job: a shell, which ignores a failed close, goes on only when the bucket has its file and its renamed directory.
func TestAwaitSource(t *testing.T) {
	t.Parallel()
	o := newOneLine(t)
	var denied atomic.Bool
	o.denyWrites(func(string) bool { return !denied.Load() })
	logs := func(words string) {
		wait.Until(t, "the mount logs "+words, func() bool {
			dir, _ := o.server()
			log, _ := os.ReadFile(dir + "/mount.log")
			return strings.Contains(string(log), words)
		})
	}
	o.expect(o.mounting("a", "--write-through", "-o", "await_source", "-Dgoosefs.ufs.retry.timeout=1s"), 0, "")
	failing := make(chan bool)
	close(failing)
	o.gate.Store(&failing)
	defer o.gate.Store(nil)
	shell := exec.Command("sh", "-c", "printf late >a/late")
	shell.Dir = o.home
	must(t, shell.Start())
	logs("waiting for the source")
	o.gate.Store(nil)
	must(t, shell.Wait())
	o.wantStored("late")

	must(t, os.Mkdir(o.path("a", "tmp"), 0o755))
	must(t, os.WriteFile(o.path("a", "tmp", "f"), []byte("done/f"), 0o644))
	denied.Store(true)
	renamed := make(chan error, 1)
	go func() { renamed <- os.Rename(o.path("a", "tmp"), o.path("a", "done")) }()
	logs("a program waits until a parked change is stored")
	denied.Store(false)
	o.expect(o.command("fs", "resolve", "--keep", "goosefs", "a"), 0, "")
	must(t, <-renamed)
	o.wantStored("done/f")
}

package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/wait"
)

// startLocal starts a cluster in one process, and returns the address of its master.
func startLocal(t *testing.T, home string) (local *program.Process, masters string) {
	root := publicDir(t)
	const host = "127.78.0.2" // where nobody else takes a port
	port := freePort(t)
	cluster := exec.Command(executable(t), append(append([]string{"local", "--dir", filepath.Join(home, "cluster")}, defines([]string{
		"goosefs.master.hostname=" + host, "goosefs.worker.hostname=" + host,
		fmt.Sprintf("goosefs.master.rpc.port=%d", port), fmt.Sprintf("goosefs.master.embedded.journal.port=%d", freePort(t)),
		fmt.Sprintf("goosefs.worker.rpc.port=%d", freePort(t)),
	})...), root)...)
	cluster.Env = environment("GOOSEFS_CONF_DIR=" + home)
	local = program.Start(t, "local", cluster)
	local.Await(t, "goosefs serves")
	return local, fmt.Sprintf("%s:%d", host, port)
}

// A mount ends in time though a program waits in fsync for a cluster that is gone, and the program gets an error. The process that serves
// is not taken for hung meanwhile.
func TestMountStopsWithoutItsCluster(t *testing.T) {
	need.Long(t, "runs whole clusters")
	need.Mount(t)
	home := publicDir(t)
	point := filepath.Join(home, "mnt")
	local, masters := startLocal(t, home)
	cmd := exec.Command(executable(t), "fuse", "-o", "rw", "-Dgoosefs.master.rpc.addresses="+masters, "-Dgoosefs.work.dir="+home,
		"-Dgoosefs.fuse.umount.timeout=1s", "-Dgoosefs.fuse.drafts.folder="+home, point)
	cmd.Env = environment("NOTIFY_SOCKET="+filepath.Join(home, "nobody"), "WATCHDOG_USEC=16000000")
	mount := program.Start(t, "fuse", cmd)
	t.Cleanup(func() { unmount(point) })
	mount.Await(t, "mount is up")
	must(t, os.WriteFile(point+"/f", []byte("old"), 0o644))

	// Another process writes: one that this one starts meanwhile would close the file too, and wait.
	writer := exec.Command("sh", "-c", `exec 3<>"$0"; echo open; read go; exec dd if=/dev/zero count=1 conv=fsync >&3`, point+"/f")
	goOn, err := writer.StdinPipe()
	must(t, err)
	dd := program.Start(t, "dd", writer)
	dd.Await(t, "open")
	local.Signal(syscall.SIGKILL)
	local.Wait(t)
	must(t, goOn.Close())
	wait.Until(t, "the program waits for the mount", func() bool {
		call, _ := os.ReadFile(fmt.Sprintf("/proc/%d/syscall", writer.Process.Pid))
		return strings.HasPrefix(string(call), fmt.Sprint(syscall.SYS_FSYNC, " "))
	})

	mount.Signal(syscall.SIGTERM)
	if code := mount.Wait(t); code != 0 || dd.Wait(t) == 0 {
		t.Errorf("the mount ends with code %d, or the program has not failed", code)
	}
	if said := mount.Out.String(); strings.Contains(said, "hangs") {
		t.Errorf("the mount said\n%s", said)
	}
}

// With lazy_sync, umount waits for the queue and fails if the masters stay away. The next mount sends the changes.
func TestUmountReportsUnsentChanges(t *testing.T) {
	need.Long(t, "runs whole clusters")
	need.Mount(t)
	home := publicDir(t)
	point := filepath.Join(home, "mnt") // in the drafts folder, as /tmp/mnt is by default
	local, masters := startLocal(t, home)
	goosefs := func(args ...string) (string, error) {
		cmd := exec.Command(executable(t), args...)
		cmd.Env = environment("HOME="+home, "GOOSEFS_CONF_DIR="+home)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	mount := func() {
		if out, err := goosefs("mount", "goosefs://"+masters+"/", point, "--cache", filepath.Join(home, "cache"), "-o", "rw,lazy_sync",
			"-Dgoosefs.work.dir="+home, "-Dgoosefs.fuse.drafts.folder="+home, "-Dgoosefs.user.rpc.retry.max.duration=1s"); err != nil {
			t.Fatalf("%s%v", out, err)
		}
	}
	t.Cleanup(func() { unmount(point) })
	mount()
	for i := range 20 {
		must(t, os.MkdirAll(fmt.Sprint(point, "/d/", i), 0o755))
	}
	local.Signal(syscall.SIGSTOP)
	defer local.Signal(syscall.SIGCONT)
	must(t, os.Mkdir(point+"/d/last", 0o755))
	if out, err := goosefs("umount", point); err == nil || !strings.Contains(out, "the masters lack changes") {
		t.Errorf("%s%v", out, err)
	}
	local.Signal(syscall.SIGCONT)
	mount()
	if _, err := os.Stat(point + "/d/last"); err != nil {
		t.Error(err)
	}
	if out, err := goosefs("umount", point); err != nil {
		t.Errorf("%s%v", out, err)
	}
}

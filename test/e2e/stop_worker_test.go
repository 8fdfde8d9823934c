package e2e_test

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"goosefs/test/program"
)

// A worker that is told to stop stays until the under file system has what only it has, and asks systemd for the time.
func TestWorkerPersistsBeforeItStops(t *testing.T) {
	home, manager := publicDir(t), newServiceManager(t)
	root, local := filepath.Join(home, "root"), filepath.Join(home, "local")
	data := bytes.Repeat([]byte("checkpoint"), 200_000)
	must(t, os.Mkdir(root, 0o755))
	must(t, os.WriteFile(local, data, 0o644))
	must(t, os.WriteFile(filepath.Join(home, "goosefs-site.properties"), []byte(strings.Join([]string{
		"goosefs.work.dir=" + home, "goosefs.master.hostname=127.77.1.1", "goosefs.worker.hostname=127.77.1.1", "goosefs.master.mount.table.root.ufs=" + root,
		fmt.Sprint("goosefs.master.rpc.port=", freePort(t)), fmt.Sprint("goosefs.master.embedded.journal.port=", freePort(t)), fmt.Sprint("goosefs.worker.rpc.port=", freePort(t)),
		"goosefs.master.web.port=0", "goosefs.worker.web.port=0", "goosefs.worker.stop.stuck.timeout=1h", "goosefs.user.file.writetype.default=MUST_CACHE",
		"goosefs.worker.tieredstore.level0.alias=SSD", "goosefs.worker.tieredstore.level0.dirs.path=" + filepath.Join(home, "tier"),
	}, "\n")), 0o644))
	command := func(args ...string) *exec.Cmd {
		cmd := exec.Command(executable(t), args...)
		cmd.Env = environment("GOOSEFS_CONF_DIR=" + home)
		return cmd
	}
	do := func(args ...string) {
		t.Helper()
		if out, err := command(args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
	}
	program.Start(t, "master", command("master"))
	cmd := command("worker")
	cmd.Env = append(cmd.Env, "NOTIFY_SOCKET="+manager.path)
	w := program.Start(t, "worker", cmd)
	manager.await("READY=1")

	// Another program has the name, so the file is parked.
	do("fs", "copyFromLocal", local, "/f")
	must(t, os.WriteFile(filepath.Join(root, "f"), []byte("theirs"), 0o644))
	command("fs", "persist", "/f").Run() // it tells of the conflict
	w.Signal(syscall.SIGTERM)
	if told := manager.await("STATUS=stopping: only this worker has"); !strings.Contains(told, "EXTEND_TIMEOUT_USEC=") {
		t.Errorf("it asks for no time: %s", told)
	}
	go func() { // a socket that nobody reads fills up
		for buf := make([]byte, 4096); ; {
			if _, err := manager.conn.Read(buf); err != nil {
				return
			}
		}
	}()
	do("fs", "resolve", "--keep", "goosefs", "/f")
	if code := w.Wait(t); code != 0 {
		t.Errorf("the worker ends with code %d", code)
	}
	if stored, err := os.ReadFile(filepath.Join(root, "f")); err != nil || !bytes.Equal(stored, data) {
		t.Errorf("%d of %d bytes are stored: %v\n%s", len(stored), len(data), err, w.Out)
	}
}

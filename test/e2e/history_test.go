package e2e_test

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"goosefs/fuse"
	"goosefs/test/need"
	"goosefs/test/program"
)

// The history ends while no process serves the mount. The next one learns that from the shared memory, and the one after it goes on with
// the files of the new history.
func TestHistoryEndsBetweenTwoProcessesOfAMount(t *testing.T) {
	need.Mount(t)
	if !fuse.CanOutlive() {
		program.Need(t, errors.New("a mount ends with its process before Linux 6.9"))
	}
	const host = "127.78.0.3" // where nobody else takes a port
	root, home, drafts := publicDir(t), publicDir(t), publicDir(t)
	port, point := freePort(t), filepath.Join(home, "mnt")
	properties := defines([]string{
		"goosefs.master.hostname=" + host, "goosefs.worker.hostname=" + host,
		fmt.Sprintf("goosefs.master.rpc.port=%d", port), fmt.Sprintf("goosefs.master.embedded.journal.port=%d", freePort(t)),
		fmt.Sprintf("goosefs.worker.rpc.port=%d", freePort(t)),
	})
	startCluster := func(content string) *program.Process {
		must(t, os.WriteFile(filepath.Join(root, "f"), []byte(content), 0o644))
		cmd := exec.Command(executable(t), append(append([]string{"local", "--dir", filepath.Join(home, content)}, properties...), root)...)
		cmd.Env = environment("GOOSEFS_CONF_DIR=" + home)
		cluster := program.Start(t, "local", cmd)
		cluster.Await(t, "goosefs serves")
		return cluster
	}
	wantRead := func(path, want string) {
		t.Helper()
		if got, err := os.ReadFile(path); err != nil || string(got) != want {
			t.Errorf("%s has %q (%v), want %q", path, got, err, want)
		}
	}
	old := startCluster("old")
	k := newMountKeeper(t, []string{executable(t)}, point, "-o", "rw", fmt.Sprintf("-Dgoosefs.master.rpc.addresses=%s:%d", host, port),
		"-Dgoosefs.work.dir="+home, "-Dgoosefs.fuse.drafts.folder="+drafts)
	wantRead(point+"/f", "old")
	reader, err := os.Open(point + "/f")
	must(t, err)
	defer reader.Close()

	server := k.server()
	must(t, syscall.Kill(server, syscall.SIGSTOP))
	old.Signal(syscall.SIGKILL)
	old.Wait(t)
	startCluster("new")
	syscall.Kill(server, syscall.SIGKILL) // unless it has been taken for hung
	wantRead(point+"/f", "new")

	writer, err := os.Create(point + "/written")
	must(t, err)
	defer writer.Close()
	_, err = writer.WriteString("before, ")
	must(t, err)
	must(t, syscall.Kill(k.server(), syscall.SIGKILL))
	_, err = writer.WriteString("after")
	must(t, errors.Join(err, writer.Close()))
	wantRead(point+"/written", "before, after")
	wantRead(point+"/f", "new")
	if got, err := io.ReadAll(reader); string(got) != "old" && !errors.Is(err, syscall.ESTALE) {
		t.Errorf("the file that was open has %q (%v)", got, err)
	}
	if left, err := os.ReadDir(drafts); err != nil || len(left) != 1 {
		t.Errorf("the folders of drafts are %v (%v), want only that of the new history", left, err)
	}
}

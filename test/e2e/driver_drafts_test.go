package e2e_test

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"goosefs/fuse"
	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/wait"
)

// A file that a program is writing outlives the pod of the mount, whose own temporary files go with it.
func TestOpenFilesOutliveTheServer(t *testing.T) {
	need.Mount(t)
	need.Root(t)
	if !fuse.CanOutlive() {
		program.Need(t, errors.New("a mount ends with its process before Linux 6.9"))
	}
	root, home := publicDir(t), publicDir(t)
	drafts := filepath.Join(home, "drafts")
	outdated := filepath.Join(drafts, "goosefs-drafts-1-1.000000001")
	must(t, os.MkdirAll(outdated, 0o700))
	n := newDriverNode(t, root, home)
	n.drive()
	serve := func() *program.Process {
		cmd := exec.Command(executable(t), "fuse", "-Dgoosefs.master.rpc.addresses="+n.masters, "--driver", n.mounts, "-o", "rw", "default/data")
		cmd.Env = append(environment("GOOSEFS_CONF_DIR="+home, "GOOSEFS_FUSE_DRAFTS_FOLDER="+drafts), "TMPDIR="+t.TempDir())
		p := program.Start(t, "server", cmd)
		p.Await(t, "mount is up")
		return p
	}
	server := serve()
	must(t, n.publish("all", nil))
	if _, err := os.Stat(outdated); err == nil {
		t.Error("the drafts of an earlier mount stay")
	}
	// Another process writes: a child of this one would flush the open file when it starts, and wait for itself.
	writer := exec.Command("dd", "of="+filepath.Join(n.target("all"), "checkpoint"), "bs=64K", "conv=fsync")
	input, err := writer.StdinPipe()
	must(t, err)
	written := program.Start(t, "writer", writer)
	var want []byte
	for i := range 3 {
		part := bytes.Repeat([]byte{byte('a' + i)}, 1<<20) // more than the pipe holds
		_, err := input.Write(part)
		must(t, err)
		if want = append(want, part...); i < 2 {
			server.Signal(syscall.SIGTERM)
			server.Wait(t)
			server = serve()
		}
	}
	must(t, input.Close())
	if code := written.Wait(t); code != 0 {
		t.Fatalf("the writer ends with code %d:\n%s", code, written.Out)
	}
	wait.Until(t, "the file is stored", func() bool {
		got, _ := os.ReadFile(filepath.Join(root, "checkpoint"))
		return bytes.Equal(got, want)
	})
	n.unpublish("all")
}

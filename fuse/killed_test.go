package fuse

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"testing"
	"time"

	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// selfWaitEnv, set to a folder, makes the test binary run [waitForItself] there.
const selfWaitEnv = "GOOSEFS_FUSE_TEST_SELF_WAIT"

// waitForItself mounts, and says so when one of its threads waits for the answer to a lookup, and another for the lock which that holds.
func waitForItself(point string) int {
	tree := newMemTree()
	m, err := Mount(context.Background(), tree, point, Options{OnlyServes: true})
	if err != nil {
		fmt.Println(err)
		return 1
	}
	tree.hold("stat /d")
	go m.notifier.lookUp(point + "/d")
	<-tree.entered
	go m.notifier.drop(rootIno, "f")
	for !m.notifier.waitsFor(rootIno) {
		time.Sleep(time.Millisecond)
	}
	fmt.Println("waiting")
	io.Copy(io.Discard, os.Stdin)
	return 0
}

// The death of the process ends the connection, though no signal ends those waits. So programs get errors.
func TestKilledWhileItWaitsForItself(t *testing.T) {
	needFuse(t)
	needRoot(t)
	point := t.TempDir()
	server := exec.Command("/proc/self/exe")
	server.Env = []string{selfWaitEnv + "=" + point}
	in, _ := server.StdinPipe()
	defer in.Close()
	out, _ := server.StdoutPipe()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(point, unix.MNT_FORCE|unix.MNT_DETACH)
	said, _ := bufio.NewReader(out).ReadString('\n')
	if server.Process.Kill(); said != "waiting\n" {
		t.Fatalf("the server says %q", said)
	}
	ended := make(chan error, 1)
	go func() { ended <- server.Wait() }()
	wait.Until(t, "the killed process has ended", func() bool { return len(ended) > 0 })
	if err := unix.Statfs(point, new(unix.Statfs_t)); err != unix.ENOTCONN {
		t.Errorf("a program gets %v", err)
	}
}

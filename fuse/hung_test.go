package fuse

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"testing"

	"goosefs/internal/proc"

	"golang.org/x/sys/unix"
)

func TestMountThatDiesDuringTheCheckIsReplaced(t *testing.T) {
	s := mountPointState{statErr: &os.PathError{Op: "readdirent", Err: unix.ECONNABORTED}, isMount: true, mounted: proc.Mount{Type: Type}}
	if err := s.verdict(); err != errDeadMount {
		t.Errorf("got %v, want %v", err, errDeadMount)
	}
}

// A mount hangs when a process of it was killed at the wrong moment: its connection stays open, and nobody can answer. The next mount
// takes its place.
func TestHungMountIsReplaced(t *testing.T) {
	needFuse(t)
	needRoot(t)
	if namespace, _ := os.Readlink("/proc/self/ns/pid"); namespace != "pid:[4026531836]" {
		t.Skip("from a container it cannot be seen whether a process serves a mount")
	}
	tree, dir := newMemTree(), emptyDir(t)
	tree.put("/f", []byte("there"))
	c, err := Attach(context.Background(), tree, dir, Options{})
	if err != nil {
		t.Fatal(err)
	}
	info, _ := os.ReadFile(fmt.Sprint("/proc/self/fdinfo/", c.Device.Fd()))
	namesConnections := bytes.Contains(info, []byte("fuse_connection:"))
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(pair[0])
	defer unix.Close(pair[1])
	if err := unix.Sendmsg(pair[0], []byte{1}, unix.UnixRights(int(c.Device.Fd())), nil, 0); err != nil { // it stays open, and is no process's
		t.Fatal(err)
	}
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	if namesConnections {
		unconnected, err := os.Open("/dev/fuse") // as of a process that is about to mount elsewhere
		if err != nil {
			t.Fatal(err)
		}
		defer unconnected.Close()
	}
	waits := make(chan error, 1)
	go func() {
		_, err := os.ReadFile(dir + "/f")
		waits <- err
	}()
	m, err := Mount(context.Background(), tree, dir, Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Unmount(context.Background())
	if err := <-waits; err != nil && errnoIn(err) != unix.ENOTCONN && errnoIn(err) != unix.ECONNABORTED {
		t.Errorf("a program that waited for the mount: %v", err)
	}
	if b, err := os.ReadFile(dir + "/f"); err != nil || string(b) != "there" {
		t.Errorf("%q, %v", b, err)
	}
}

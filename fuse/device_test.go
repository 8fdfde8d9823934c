package fuse

import (
	"context"
	"os"
	"testing"
	"time"

	"goosefs/internal/proc"

	"golang.org/x/sys/unix"
)

// After umount -l, another mount takes the place of one that is still in use. However the first one ends, the second one stays.
func TestNextMountAtThePathIsLeftAlone(t *testing.T) {
	needFuse(t)
	needRoot(t)
	for name, end := range map[string]func(*testing.T, *Connection){
		"Abort": func(t *testing.T, c *Connection) {
			defer c.Close()
			if c.Alive() {
				t.Error("the other mount is taken for this one")
			}
			c.Abort()
		},
		"Unmount": func(t *testing.T, c *Connection) {
			m, err := Serve(t.Context(), newMemTree(), c, Options{UnmountWait: time.Millisecond})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() {
				<-m.Ended()
				c.Device.Close()
			})
			if err := m.Unmount(t.Context()); err != nil {
				t.Error(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			tree, dir := newMemTree(), emptyDir(t)
			tree.put("/f", []byte("there"))
			first, err := Attach(t.Context(), nil, dir, Options{})
			if err != nil {
				t.Fatal(err)
			}
			inUse, err := unix.Open(dir, unix.O_PATH|unix.O_CLOEXEC, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer unix.Close(inUse)
			if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
				t.Fatal(err)
			}
			second, err := Mount(t.Context(), tree, dir, Options{})
			if err != nil {
				t.Fatal(err)
			}
			defer second.Unmount(context.Background())
			end(t, first)
			if b, err := os.ReadFile(dir + "/f"); err != nil || string(b) != "there" {
				t.Errorf("the second mount has %q, %v", b, err)
			}
		})
	}
}

// The process that mounted may not have recorded the device number.
func TestDeviceThatIsNotRecorded(t *testing.T) {
	needFuse(t)
	needRoot(t)
	dir := emptyDir(t)
	c, err := Attach(t.Context(), nil, dir, Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(dir, unix.MNT_DETACH)
	defer c.Close()
	want := proc.RecordedDevice(c.Kept)
	if err := c.Kept.Truncate(proc.DeviceOffset); err != nil {
		t.Fatal(err)
	}
	if !c.Alive() {
		t.Error("the mount is not found")
	}
	if got := recordDevice(c.Kept, "/proc"); got != "" {
		t.Errorf("another kind of mount is recorded: %s", got)
	}
	if recordDevice(c.Kept, dir); want == "" || proc.RecordedDevice(c.Kept) != want {
		t.Errorf("recorded %q, want %q", proc.RecordedDevice(c.Kept), want)
	}
}

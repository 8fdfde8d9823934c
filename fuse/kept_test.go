package fuse

import (
	"context"
	"os"
	"testing"
	"time"

	"goosefs/internal/proc"

	"golang.org/x/sys/unix"
)

func newKeptMemory(t testing.TB) (k *kept) {
	t.Helper()
	file, err := newKept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	if k, err = mapKept(file); err != nil {
		t.Fatal(err)
	}
	return k
}

// Files that were opened and closed leave their places to others.
func TestOpenFilesLeaveNothing(t *testing.T) {
	k := newKeptMemory(t)
	o := newOpenFiles(k, 1)
	pass := func() int32 { return 7 }
	for node := uint64(2); node < 2*openSlots; node++ {
		for request := range uint64(2) {
			if backing, noted := o.opened(node, 4*node+request, pass); backing != 7 || !noted {
				t.Fatalf("file %d is read from %d, noted %v", node, backing, noted)
			}
		}
		for request := range uint64(2) {
			if unused := o.released(node, 4*node+2+request, true); unused != int32(7*request) {
				t.Fatalf("file %d leaves %d", node, unused)
			}
		}
	}
	for i := range k.open {
		if node := k.open[i].node.Load(); node != 0 {
			t.Fatalf("file %d is still noted", node)
		}
	}
}

// A file is found in whichever slot it had to take, also when those before it are free again, and by the next process.
func TestOpenFilesThatShareASlot(t *testing.T) {
	k := newKeptMemory(t)
	o := newOpenFiles(k, 1)
	var nodes []uint64
	for node := uint64(2); len(nodes) <= openProbes; node++ {
		if node*golden>>32%openSlots == 0 {
			nodes = append(nodes, node)
		}
	}
	for i, node := range nodes {
		if _, noted := o.opened(node, 0, func() int32 { return 0 }); noted != (i < openProbes) {
			t.Fatalf("file %d of one slot: noted %v", i, noted)
		}
	}
	for _, node := range nodes[:openProbes] {
		if !o.has(node) || !newOpenFiles(k, 2).has(node) {
			t.Fatalf("file %d is not found", node)
		}
		if o.released(node, 0, false); o.has(node) {
			t.Fatalf("file %d is still noted", node)
		}
	}
}

// A request that was carried out by a process that died before it answered is not counted twice.
func TestResentOpenAndRelease(t *testing.T) {
	o := newOpenFiles(newKeptMemory(t), 1)
	pass := func() int32 { return 7 }
	never := func() int32 { t.Error("the kernel is given another file"); return 8 }
	o.opened(5, 10, pass)
	if backing, noted := o.opened(5, 10|resentBit, never); backing != 7 || !noted {
		t.Errorf("sent again: %d, %v", backing, noted)
	}
	o.opened(5, 12|resentBit, never) // the process died before it did anything
	if unused := o.released(5, 14, true); unused != 0 {
		t.Errorf("%d is unused though one has it open", unused)
	}
	if unused := o.released(5, 14|resentBit, true); unused != 0 {
		t.Errorf("%d is unused though one has it open", unused)
	}
	if unused := o.released(5, 16, true); unused != 7 {
		t.Errorf("%d is unused", unused)
	}
}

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

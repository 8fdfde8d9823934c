package csi

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"goosefs/test/need"

	"golang.org/x/sys/unix"
)

// attach returns a device over a new file with this content.
func attach(t *testing.T, content []byte) (*os.File, error) {
	file, err := os.CreateTemp(t.TempDir(), "image")
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if _, err := file.Write(content); err != nil {
		return nil, err
	}
	device, err := openLoop(file, false)
	if err == nil {
		t.Cleanup(func() { device.Close() })
	}
	return device, err
}

// The kernel offers concurrent callers the same free device.
func TestConcurrentCallersGetTheirOwnDevices(t *testing.T) {
	need.Root(t)
	var callers sync.WaitGroup
	for i := range byte(4) {
		callers.Go(func() {
			want := bytes.Repeat([]byte{i}, blockSize)
			device, err := attach(t, want)
			if err != nil {
				t.Error(err)
				return
			}
			got, err := io.ReadAll(device)
			if err != nil || !bytes.Equal(got, want) {
				t.Errorf("%s does not show file %d: %v", device.Name(), i, err)
			}
		})
	}
	callers.Wait()
}

func TestMissingNodeIsMade(t *testing.T) {
	need.Root(t)
	want := bytes.Repeat([]byte("x"), blockSize)
	device, err := attach(t, want)
	if err != nil {
		t.Fatal(err)
	}
	dev := t.TempDir()
	err = unix.Mount("tmpfs", dev, "tmpfs", 0, "") // its own file system may be mounted with nodev
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(dev, unix.MNT_DETACH)
	made, err := openDevice(filepath.Join(dev, filepath.Base(device.Name())))
	if err != nil {
		t.Fatal(err)
	}
	defer made.Close()
	got, err := io.ReadAll(made)
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("the new node does not show the file: %v", err)
	}
	_, err = openDevice(filepath.Join(dev, "loop-none"))
	if !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a device that the kernel lacks: %v", err)
	}
}

func TestResolveStaysInRoot(t *testing.T) {
	top, _ := filepath.EvalSymlinks(t.TempDir())
	dir := top + "/root"
	for _, name := range []string{dir + "/a/b", top + "/outside"} {
		if err := os.MkdirAll(name, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for name, target := range map[string]string{"a/abs": "/a/b", "a/rel": "b", "a/up": "../../..", "out": top + "/outside", "loop": "loop"} {
		if err := os.Symlink(target, dir+"/"+name); err != nil {
			t.Fatal(err)
		}
	}
	root, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	for path, want := range map[string]any{
		"/": dir, "/a//./b/": dir + "/a/b", "a/abs": dir + "/a/b", "a/rel": dir + "/a/b", "a/abs/..": dir + "/a", "a/up": dir,
		"a/up/outside": unix.ENOENT, "../outside": unix.ENOENT, "out": unix.ENOENT, "loop": unix.ELOOP,
	} {
		fd, err := resolveIn(int(root.Fd()), path)
		var got any = err
		if err == nil {
			got, _ = os.Readlink(fmt.Sprint("/proc/self/fd/", fd))
			unix.Close(fd)
		}
		if got != want {
			t.Errorf("%s: %v, want %v", path, got, want)
		}
	}
}

package systemd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"goosefs/fuse"
	"goosefs/test/need"

	"golang.org/x/sys/unix"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// onFileSystem returns a host and the path of a mount point on a new file system. tmpfs has the immutable flag from Linux 6.0 on, and ramfs never.
func onFileSystem(t *testing.T, kind string) (GuardedHost, string) {
	need.Root(t)
	need.Mount(t)
	dir := t.TempDir()
	must(t, unix.Mount("test", dir, kind, 0, ""))
	t.Cleanup(func() { unix.Unmount(dir, unix.MNT_DETACH) })
	return GuardedHost{Records: filepath.Join(t.TempDir(), "guarded")}, filepath.Join(dir, "point")
}

func wantWrites(t *testing.T, point string, succeed bool) {
	t.Helper()
	err := os.MkdirAll(point+"/logs", 0o755)
	if err == nil {
		err = os.WriteFile(point+"/logs/boot", nil, 0o644)
	}
	if (err == nil) != succeed {
		t.Fatalf("a write: %v, want success: %v", err, succeed)
	}
}

// mountUnserved mounts with nobody to answer, so whatever touches the mount hangs. Closing the device makes it a dead mount.
func mountUnserved(t *testing.T, point string) *fuse.Connection {
	c, err := fuse.Attach(t.Context(), nil, point, fuse.Options{NonEmpty: true})
	must(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func TestGuardAndRelease(t *testing.T) {
	for name, c := range map[string]struct {
		kind   string
		before func(t *testing.T, point string)
		notice string
	}{
		"missing":      {"tmpfs", func(*testing.T, string) {}, ""},
		"without flag": {"ramfs", func(*testing.T, string) {}, "cannot be made immutable"},
		"with files":   {"tmpfs", func(t *testing.T, point string) { wantWrites(t, point, true) }, "holds files"},
		"another mount": {"tmpfs", func(t *testing.T, point string) {
			must(t, errors.Join(os.Mkdir(point, 0o755), unix.Mount("disk", point, "tmpfs", 0, "")))
		}, "Another file system"},
	} {
		t.Run(name, func(t *testing.T) {
			h, point := onFileSystem(t, c.kind)
			c.before(t, point)
			had, _ := os.ReadDir(point)
			if HidesFiles(point) != (len(had) > 0) {
				t.Errorf("HidesFiles is wrong about %v", had)
			}
			notice, err := h.Set(point)
			if err != nil || !strings.Contains(notice, c.notice) {
				t.Fatalf("%q, %v", notice, err)
			}
			wantWrites(t, point, false)
			mount := mountUnserved(t, point)
			_, err = h.Set(point)
			must(t, err)
			if mounted, _ := stackAt(point); !mounted.onTop(isMount) || HidesFiles(point) {
				t.Fatalf("the mount is hidden: %v", mounted)
			}
			mount.Close()
			must(t, h.ReleaseAll())
			if has, err := os.ReadDir(point); err != nil || len(has) != len(had) {
				t.Errorf("it had %v, and has %v (%v)", had, has, err)
			}
			wantWrites(t, point, true)
			if _, err := os.Stat(h.Records); err == nil {
				t.Error("a record stays")
			}
		})
	}
}

// An upgrade finds the mount running.
func TestGuardBelowRunningMount(t *testing.T) {
	h, point := onFileSystem(t, "tmpfs")
	must(t, os.Mkdir(point, 0o755))
	mountUnserved(t, point)
	if notice, err := h.Set(point); err != nil || notice != "" {
		t.Skipf("this kernel cannot set the flag: %s %v", notice, err)
	}
	must(t, unix.Unmount(point, unix.MNT_DETACH))
	wantWrites(t, point, false)
}

func TestOperatorsFlagStays(t *testing.T) {
	h, point := onFileSystem(t, "tmpfs")
	if notice, _ := (GuardedHost{Records: t.TempDir()}).Set(point); notice != "" {
		t.Skip(notice)
	}
	_, err := h.Set(point)
	must(t, errors.Join(err, h.Release(point)))
	wantWrites(t, point, false)
}

func TestFailures(t *testing.T) {
	h, point := onFileSystem(t, "ramfs")
	must(t, os.WriteFile(point+"-file", nil, 0o644))
	if _, err := h.Set(point + "-file"); !errors.Is(err, unix.ENOTDIR) {
		t.Errorf("a file: %v", err)
	}
	_, err := h.Set(point)
	must(t, errors.Join(err, unix.Mount("disk", point, "tmpfs", 0, "")))
	if err := h.Release(point); err == nil || !strings.Contains(err.Error(), "still mounted") {
		t.Errorf("below another mount: %v", err)
	}
}

// A flag without a record would stay for ever.
func TestCoverIfNoRecordCanBeWritten(t *testing.T) {
	_, point := onFileSystem(t, "tmpfs")
	h := GuardedHost{Records: os.DevNull + "/guarded"}
	if notice, err := h.Set(point); err != nil || !strings.Contains(notice, "covers it") {
		t.Fatalf("%q, %v", notice, err)
	}
	wantWrites(t, point, false)
	must(t, h.Release(point))
	wantWrites(t, point, true)
}

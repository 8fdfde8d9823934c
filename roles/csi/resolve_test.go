package csi

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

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

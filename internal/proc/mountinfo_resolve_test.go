package proc

import (
	"os"
	"path/filepath"
	"testing"
)

func TestResolve(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err == nil {
		err = os.MkdirAll(dir+"/a/b", 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	for name, target := range map[string]string{"/rel": "a/b/", "/abs": dir + "/rel", "/up": "rel/..", "/loop": "loop", "/nowhere": "missing"} {
		if err := os.Symlink(target, dir+name); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(dir + "/abs")
	if got := ResolvePoint("m"); got != dir+"/a/b/m" {
		t.Errorf("a relative path is %s", got)
	}
	for path, want := range map[string]string{
		"/a/": "/a", "/rel": "/a/b", "/abs/": "/a/b", "/up": "/a", "/abs/new/mnt": "/a/b/new/mnt", "/loop": "/loop", "/nowhere/x": "/nowhere/x",
	} {
		if got := ResolvePoint(dir + path); got != dir+want {
			t.Errorf("%s is %s, want %s", path, got, want)
		}
	}
}

package host

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"testing/fstest"
)

func TestFolderIsNoPattern(t *testing.T) {
	top := t.TempDir()
	folders := []string{"job3", "job[3]", "job[", "job*", "job?", `job\3`, "job\xff"}
	for _, name := range folders {
		if err := os.CopyFS(filepath.Join(top, name), fstest.MapFS{"b.wal": {}, "a.wal": {}, "c.tmp": {}, "[x]/d.wal": {}, "x/e.wal": {}}); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range folders {
		dir := filepath.Join(top, name)
		for pattern, want := range map[string][]string{
			"*.wal":   {dir + "/a.wal", dir + "/b.wal"},
			"*/*.wal": {dir + "/[x]/d.wal", dir + "/x/e.wal"},
			"c.tmp":   {dir + "/c.tmp"},
			"none/*":  nil,
		} {
			if got, err := FindIn(dir, pattern); err != nil || !slices.Equal(got, want) {
				t.Errorf("%s in %q: %q, %v", pattern, name, got, err)
			}
		}
	}
}

func TestErrors(t *testing.T) {
	dir := t.TempDir()
	if err := os.Symlink("loop", dir+"/loop"); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		dir, pattern string
		want         error
	}{
		{dir + "/absent", "*", nil},
		{dir + "/loop", "*", syscall.ELOOP},
		{dir, "*/*", nil},
		{dir, "[", filepath.ErrBadPattern},
	} {
		if got, err := FindIn(c.dir, c.pattern); got != nil || !errors.Is(err, c.want) {
			t.Errorf("%s in %s: %q, %v", c.pattern, c.dir, got, err)
		}
	}
}

package host

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"testing/fstest"

	"golang.org/x/sys/unix"
)

func TestWriteFileReplacesContentsAndPermissions(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	for _, perm := range []fs.FileMode{0o666, 0o600} {
		if err := WriteFile(path, []byte(perm.String()), perm); err != nil {
			t.Fatal(err)
		}
		text, _ := os.ReadFile(path)
		if info, err := os.Stat(path); err != nil || info.Mode() != perm || string(text) != perm.String() {
			t.Errorf("wrote with %v, found %q, %v, %v", perm, text, info, err)
		}
	}
}

func TestWriteFileLeavesNothingAfterAnError(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "folder")
	if err := os.Mkdir(path, 0o700); err != nil {
		t.Fatal(err)
	}
	if WriteFile(path, nil, 0o600) == nil {
		t.Error("a file replaced a folder")
	}
	if entries, _ := os.ReadDir(dir); len(entries) != 1 {
		t.Errorf("left %v", entries)
	}
}

func TestSyncDir(t *testing.T) {
	dir := t.TempDir()
	if err := SyncDir(dir); err != nil {
		t.Error(err)
	}
	if err := SyncDir(filepath.Join(dir, "missing")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing directory: %v", err)
	}
}

func TestFree(t *testing.T) {
	for name, c := range map[string]struct {
		says         unix.Statfs_t
		bytes, files int64
	}{
		"ext4":                     {unix.Statfs_t{Bsize: 4096, Frsize: 4096, Blocks: 100, Bfree: 20, Bavail: 10, Files: 50, Ffree: 7}, 40960, 7},
		"NFS, which likes 1 MiB":   {unix.Statfs_t{Bsize: 1 << 20, Frsize: 4096, Blocks: 100, Bavail: 10, Files: 50, Ffree: 7}, 40960, 7},
		"an old kernel's":          {unix.Statfs_t{Bsize: 512, Blocks: 100, Bavail: 10}, 5120, UnlimitedSpace},
		"full":                     {unix.Statfs_t{Bsize: 4096, Frsize: 4096, Blocks: 100, Files: 50}, 0, 0},
		"ramfs, tmpfs with size=0": {unix.Statfs_t{Bsize: 4096, Frsize: 4096}, UnlimitedSpace, UnlimitedSpace},
		"larger than can be":       {unix.Statfs_t{Bsize: 4096, Frsize: 4096, Blocks: 1 << 63, Bavail: 1 << 63}, UnlimitedSpace, UnlimitedSpace},
	} {
		if bytes, files := free(&c.says); bytes != c.bytes || files != c.files {
			t.Errorf("%s: %d bytes, %d files free, want %d and %d", name, bytes, files, c.bytes, c.files)
		}
	}
	if bytes, _, err := FreeSpace(t.TempDir()); err != nil || bytes < 0 {
		t.Errorf("%d, %v", bytes, err)
	}
	if _, _, err := FreeSpace("/nowhere"); !errors.Is(err, syscall.ENOENT) {
		t.Error(err)
	}
}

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

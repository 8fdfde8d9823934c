package host

import (
	"errors"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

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

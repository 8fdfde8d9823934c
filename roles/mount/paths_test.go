package mount

import (
	"os"
	"path/filepath"
	"testing"

	"goosefs/internal/host"
)

func TestTemporaryFolders(t *testing.T) {
	link := filepath.Join(t.TempDir(), "link")
	must(t, os.Symlink("/proc/sys", link))
	t.Setenv("TMPDIR", "/proc/fs/")
	t.Setenv("SLURM_TMPDIR", link)
	for dir, want := range map[string]bool{
		"/tmp/home/.cache/goosefs": true, "/proc/fs/none/goosefs": true, "/proc/sys/none": true, "/proc/fs-other/goosefs": false,
		"/dev/shm/none/goosefs": host.InMemory("/dev/shm"),
	} {
		if got := isTemporary(dir); got != want {
			t.Errorf("%s is temporary: %v, want %v", dir, got, want)
		}
	}
	if r, err := (Request{Source: "s3://b", Point: "/none", Cache: "/tmp/named"}).Absolute(); err != nil || r.Temporary {
		t.Errorf("a folder that the user has named counts as temporary: %v", err)
	}
}

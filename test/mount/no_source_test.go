package mount

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/test/rolestest"
)

// Outside all sources the call itself fails, and not a later close. What is there stays readable, movable and removable.
func TestFilesNeedASource(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, NoRoot: true})
	source := t.TempDir()
	succeeds := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	has := func(path, want string) {
		t.Helper()
		if got, err := os.ReadFile(path); string(got) != want {
			t.Errorf("%s has %q, want %q: %v", path, got, want, err)
		}
	}
	succeeds(os.Mkdir(source+"/d", 0o755), os.WriteFile(source+"/d/f", []byte("stored"), 0o644), c.Client().Mount(t.Context(), "/data", source, client.MountOptions{}))
	asking, _ := showAs(t, c.Client(), fuse.Options{Writable: true, UID: -1, GID: -1, WriteType: client.MustCache})
	succeeds(os.WriteFile(asking+"/old", []byte("old"), 0o644), os.Link(asking+"/old", asking+"/linked"), os.Symlink("old", asking+"/link"))

	dir := writable(t, c)
	opened := func(name string, flags int) error {
		f, err := os.OpenFile(filepath.Join(dir, name), flags, 0o644)
		if err == nil {
			f.Close()
		}
		return err
	}
	succeeds(os.Mkdir(dir+"/made", 0o755), os.WriteFile(dir+"/data/pending", []byte("pending"), 0o644))
	refusals := map[string]error{
		"append":             opened("old", os.O_WRONLY|os.O_APPEND),
		"overwrite":          opened("old", os.O_WRONLY|os.O_TRUNC),
		"truncate":           os.Truncate(dir+"/old", 1),
		"mknod":              syscall.Mknod(dir+"/new", syscall.S_IFREG|0o644, 0),
		"link":               os.Link(dir+"/old", dir+"/new"),
		"link from a source": os.Link(dir+"/data/d/f", dir+"/new"),
		"symlink":            os.Symlink("old", dir+"/made/link"),
		"rename":             os.Rename(dir+"/data/pending", dir+"/new"),
		"rename a directory": os.Rename(dir+"/data/d", dir+"/made/d"),
	}
	for i := range 20 { // so many that a source's directory would be the mount's own, with a queue
		refusals[fmt.Sprint("create ", i)] = opened(fmt.Sprint("made/", i), os.O_WRONLY|os.O_CREATE)
	}
	for name, err := range refusals {
		if !errors.Is(err, syscall.EROFS) {
			t.Errorf("%s: %v, want EROFS", name, err)
		}
	}
	if said, err := exec.Command("mv", dir+"/data/d/f", dir+"/old").CombinedOutput(); err == nil || !strings.Contains(string(said), "cannot move") {
		t.Errorf("mv out of the source: %v: %s", err, said)
	}
	has(source+"/d/f", "stored")
	has(dir+"/data/pending", "pending")
	has(dir+"/link", "old")

	succeeds(os.Remove(dir+"/linked"), os.Chmod(dir+"/old", 0o600), os.Rename(dir+"/old", dir+"/made/old"), os.Rename(dir+"/made", dir+"/moved"),
		exec.Command("mv", dir+"/moved", dir+"/data/").Run(), c.Client().Flush(t.Context(), "/data", nil))
	has(source+"/moved/old", "old")
}

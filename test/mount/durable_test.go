package mount

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/test/rolestest"
)

// fsync is about the file, not the descriptor. That of a directory is about the names in it.
func TestFsyncByAnyDescriptor(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	dir, other := writable(t, c), c.Client()
	for i := range 5 { // the masters do not hear of the later ones at once
		name := fmt.Sprint("/", i)
		f, err := os.Create(dir + name)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if err := open(t, dir).Sync(); err != nil {
			t.Fatal(err)
		}
		stat(t, other, name)
		_, err = f.WriteString("synced")
		if err = errors.Join(err, open(t, dir+name).Sync()); err != nil {
			t.Fatal(err)
		}
		if got := stat(t, other, name).Length; got != 6 {
			t.Errorf("%s has %d bytes after fsync by a reader, want 6", name, got)
		}
	}
}

// With CACHE_THROUGH the store has a file when it is closed, whichever way the user has set that.
func TestMountObeysTheWriteType(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	chosen, _ := showAs(t, c.ClientOn(0, func(o *client.Config) { o.Writes = client.CacheThrough }), fuse.Options{Writable: true, UID: -1, GID: -1})
	configured, _ := showAs(t, c.Client(), fuse.Options{Writable: true, UID: -1, GID: -1, WriteType: client.CacheThrough})
	for how, dir := range map[string]string{"chosen": chosen, "configured": configured} {
		for i, length := range []int{0, 1000, 1000, 0, 1000, 300 << 10} {
			name := fmt.Sprint(how, i)
			if err := os.WriteFile(filepath.Join(dir, name), randomBytes(1, length), 0o644); err != nil {
				t.Fatal(err)
			}
			if st, err := os.Stat(filepath.Join(c.Root, name)); err != nil || st.Size() != int64(length) {
				t.Errorf("the store has %v, %v of %s when it is closed, want %d bytes", st, err, name, length)
			}
		}
	}
}

package mount

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"goosefs/fuse"
	"goosefs/test/rolestest"
)

// With fsync_source the source has what was synced, however it was written and whichever descriptor syncs it.
func TestFsyncWaitsForTheSource(t *testing.T) {
	for name, queueDir := range map[string]string{"a synced queue": t.TempDir(), "no queue folder": ""} {
		t.Run(name, func(t *testing.T) {
			c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
			dir, _ := showAs(t, c.Client(), fuse.Options{Writable: true, UID: -1, GID: -1, QueueDir: queueDir, Raw: []string{"fsync_source"}})
			stored := func(name string, want []byte) {
				t.Helper()
				if got, err := os.ReadFile(filepath.Join(c.Root, name)); err != nil || !bytes.Equal(got, want) {
					t.Errorf("the source has %d bytes of %s after fsync, want %d: %v", len(got), name, len(want), err)
				}
			}
			written := func(name string, flags int, data []byte) *os.File {
				f, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|flags, 0o644)
				check(t, err)
				t.Cleanup(func() { f.Close() })
				_, err = f.Write(data)
				check(t, err)
				return f
			}
			small, large := randomBytes(1, 100), randomBytes(2, 3<<20)
			check(t, os.Mkdir(dir+"/d", 0o755))
			for name, data := range map[string][]byte{"d/empty": nil, "d/small": small, "d/large": large} {
				f := written(name, os.O_CREATE, data)
				check(t, f.Sync())
				stored(name, data)
				check(t, f.Close())

				check(t, written(name, os.O_APPEND, small).Sync())
				stored(name, append(data[:len(data):len(data)], small...))

				check(t, os.WriteFile(dir+"/"+name+".closed", data, 0o644), open(t, dir+"/"+name+".closed").Sync())
				stored(name+".closed", data)
			}
			written("d/large.closed", os.O_SYNC, small)
			stored("d/large.closed", append(small[:100:100], large[100:]...))

			check(t, os.WriteFile(dir+"/d/tmp", large, 0o644), os.Rename(dir+"/d/tmp", dir+"/d/renamed"), open(t, dir+"/d").Sync())
			stored("d/renamed", large)
			check(t, os.Rename(dir+"/d", dir+"/e"), open(t, dir).Sync())
			stored("e/renamed", large)

			removed := written("removed", os.O_CREATE, small)
			check(t, os.Remove(dir+"/removed"), removed.Sync())

			late := written("conflict", os.O_CREATE, small)
			check(t, open(t, dir).Sync(), os.WriteFile(c.Root+"/conflict", []byte("theirs"), 0o644))
			if err := late.Sync(); !errors.Is(err, syscall.EIO) {
				t.Errorf("fsync of a file that is parked: %v, want EIO", err)
			}
		})
	}
}

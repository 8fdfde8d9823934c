package mount

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// What cp -a, sed -i and ls -l do about the ACLs of files that have none takes no more calls to the masters than a chmod.
func TestFilesWithoutACLsCostNoCalls(t *testing.T) {
	const files, access = 10, "system.posix_acl_access"
	const mode640 = "\x02\x00\x00\x00" + "\x01\x00\x06\x00\xff\xff\xff\xff" + "\x04\x00\x04\x00\xff\xff\xff\xff" + "\x20\x00\x00\x00\xff\xff\xff\xff"
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	dir, _, masters := showCounted(t, c, fuse.Options{Writable: true, UID: -1, GID: -1, DraftDir: t.TempDir()})
	check(t, c.Client().Mkdir(t.Context(), "/d", client.MkdirOptions{}))
	_, err := os.ReadDir(dir + "/d")
	check(t, err)
	made := 0
	calls := func(change func(*os.File) error) int64 {
		before := masters.calls.Load()
		for range files {
			made++
			f := openAs(t, fmt.Sprint(dir, "/d/", made), os.O_CREATE|os.O_WRONLY|os.O_EXCL)
			_, err := f.WriteString("small")
			check(t, errors.Join(err, change(f), f.Close()))
			if info, err := os.Stat(f.Name()); err != nil || info.Mode() != 0o640 {
				t.Fatal(info, err)
			}
		}
		return masters.calls.Load() - before
	}
	wait.Until(t, "lists take no more calls than modes", func() bool {
		return calls(func(f *os.File) error { return f.Chmod(0o640) }) >= calls(func(f *os.File) error {
			if _, err := unix.Getxattr(f.Name(), access, nil); err != unix.ENODATA {
				t.Fatalf("getxattr: %v", err)
			}
			_, err := unix.Listxattr(f.Name(), nil)
			return errors.Join(err, unix.Removexattr(dir+"/d", "system.posix_acl_default"), unix.Setxattr(f.Name(), access, []byte(mode640), 0))
		})
	})
}

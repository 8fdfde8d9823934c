package mount

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// In a directory that is being filled, also another client's, a small file takes one call. With lazy_sync many share one.
func TestCallsOfASmallFile(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	const files = 10
	for lazy, most := range map[bool]int64{false: files, true: files / 2} {
		dir, _, masters := showCounted(t, c, fuse.Options{Writable: true, UID: -1, GID: -1, LazySync: lazy, DraftDir: t.TempDir()})
		name := fmt.Sprint("/", lazy)
		check(t, c.Client().Mkdir(t.Context(), name, client.MkdirOptions{}))
		_, err := os.ReadDir(dir + name)
		check(t, err)
		made := 0
		for _, flag := range []int{os.O_TRUNC, os.O_EXCL} {
			wait.Until(t, fmt.Sprint(files, " files in a row take at most ", most, " calls"), func() bool {
				before := masters.calls.Load()
				for range files {
					made++
					f := openAs(t, fmt.Sprint(dir, name, "/", made), os.O_CREATE|os.O_WRONLY|flag)
					_, err := f.WriteString("small")
					check(t, errors.Join(err, f.Close()))
				}
				return masters.calls.Load()-before <= most
			})
		}
	}
}

// Whatever a program does with a new file before the masters have heard of it, it is as in a local folder.
func TestNewFileThatIsStillOpen(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	mount, _ := showAs(t, c.Client(), fuse.Options{Writable: true, XAttrs: true, UID: -1, GID: -1})
	b := both{t: t, mount: mount, real: t.TempDir()}
	for what, do := range map[string]func(dir string, f *os.File) error{
		"rename": func(dir string, f *os.File) error { return os.Rename(f.Name(), dir+"/0") },
		"over":   func(dir string, f *os.File) error { return os.Rename(dir+"/0", f.Name()) },
		"move":   func(dir string, _ *os.File) error { return os.Rename(dir, dir+"d") },
		"unlink": func(_ string, f *os.File) error { return os.Remove(f.Name()) },
		"chmod":  func(_ string, f *os.File) error { return f.Chmod(0o700) },
		"lock":   func(_ string, f *os.File) error { return unix.Flock(int(f.Fd()), unix.LOCK_EX) },
		"xattr":  func(_ string, f *os.File) error { return unix.Setxattr(f.Name(), "user.a", []byte("b"), 0) },
		"cut":    func(_ string, f *os.File) error { return os.Truncate(f.Name(), 2) },
		"list": func(dir string, _ *os.File) error {
			if names, err := os.ReadDir(dir); err != nil || len(names) != 4 {
				return syscall.ENOENT
			}
			return nil
		},
	} {
		b.do(what, func(root string) error {
			dir := root + "/" + what
			err := os.Mkdir(dir, 0o755)
			for i := range 3 {
				err = errors.Join(err, os.WriteFile(fmt.Sprint(dir, "/", i), []byte("before"), 0o666))
			}
			f, _ := os.Create(dir + "/new") // the write fails then
			_, wrote := f.WriteString("new bytes")
			return errors.Join(err, wrote, do(dir, f), f.Close())
		})
	}
	for _, dir := range []string{mount, writable(t, c)} {
		if got, want := tree(t, dir), tree(t, b.real); !slices.Equal(got, want) {
			t.Errorf("a mount shows\n%q\nwant\n%q", got, want)
		}
	}
}

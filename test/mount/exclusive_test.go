package mount

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// extract makes a file as tar does.
func extract(name string, mode os.FileMode, owner int, modified time.Time) error {
	f, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString("small")
	return errors.Join(err, os.Chtimes(name, time.Time{}, modified), f.Chown(owner, owner), f.Chmod(mode), f.Close())
}

// In a tree that the mount has made a small file takes one call, also with O_EXCL, a time, an owner and a mode.
func TestCallsOfAnExtractedFile(t *testing.T) {
	need.Root(t) // for chown
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	dir, _, masters := showCounted(t, c, fuse.Options{Writable: true, UID: -1, GID: -1})
	modified, trees := time.Unix(1e9, 0), 0
	wait.Until(t, "three files in a row take a call each", func() bool {
		trees++
		tree := fmt.Sprint(dir, "/", trees)
		err := os.Mkdir(tree, 0o755)
		var before int64
		for i := range 8 {
			if i == 5 {
				before = masters.calls.Load()
			}
			err = errors.Join(err, extract(fmt.Sprint(tree, "/", i), 0o754, 4242, modified))
		}
		if err != nil {
			t.Fatal(err)
		}
		return masters.calls.Load()-before == 3
	})
	for i := range 8 {
		got := stat(t, c.Client(), fmt.Sprint("/", trees, "/", i))
		if got.Mode != 0o754 || got.Owner != "4242" || got.Group != "4242" || !got.Modified.Equal(modified) || got.Length != 5 {
			t.Errorf("the masters have %+v", got)
		}
	}
}

// Of two hosts that make the same names with O_EXCL one gets each, also in a tree that one of them is filling.
func TestExclusiveFilesOfTwoHosts(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	mounts := []string{writable(t, c), writable(t, c)}
	for round := range 4 {
		tree := fmt.Sprint("/", round)
		err := os.Mkdir(mounts[0]+tree, 0o755)
		for i := range 5 {
			err = errors.Join(err, extract(fmt.Sprint(mounts[0], tree, "/first", i), 0o644, -1, time.Now()))
		}
		if err != nil {
			t.Fatal(err)
		}
		for i := range 4 {
			var files [2]*os.File
			var errs [2]error
			var both sync.WaitGroup
			for host, dir := range mounts {
				both.Go(func() {
					files[host], errs[host] = os.OpenFile(fmt.Sprint(dir, tree, "/", i), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
				})
			}
			both.Wait()
			won := slices.Index(errs[:], nil)
			if won < 0 || errnoOf(errs[1-won]) != syscall.EEXIST {
				t.Errorf("%s/%d: %v, want one file and EEXIST", tree, i, errs)
			}
			for _, f := range files {
				if f != nil && f.Close() != nil {
					t.Errorf("%s cannot be closed", f.Name())
				}
			}
		}
	}
}

// A mount that fills a tree knows the names in it, whatever it and others do with them.
func TestNamesOfATreeThatIsFilled(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	b, other := both{t: t, mount: writable(t, c), real: t.TempDir()}, c.Client()
	file := func(name string) func(string) error {
		return func(root string) error { return extract(root+name, 0o640, -1, time.Now()) }
	}
	b.do("mkdir", func(root string) error { return os.MkdirAll(root+"/t/d", 0o755) })
	for i := range 5 {
		b.do("fill", file(fmt.Sprint("/t/d/", i)))
	}
	b.do("again", file("/t/d/4"))
	b.do("mknod", func(root string) error { return syscall.Mknod(root+"/t/d/node", syscall.S_IFREG|0o600, 0) })
	b.do("link", func(root string) error { return os.Symlink("0", root+"/t/d/link") })
	b.do("remove", func(root string) error { return os.Remove(root + "/t/d/0") })
	b.do("rename", func(root string) error { return os.Rename(root+"/t/d/1", root+"/t/d/moved") })
	for _, name := range []string{"0", "1", "moved", "link", "node"} {
		b.do("make "+name, file("/t/d/"+name))
	}
	b.do("move", func(root string) error {
		return errors.Join(os.Rename(root+"/t/d", root+"/t/e"), os.Mkdir(root+"/t/d", 0o755))
	})
	b.do("in the new directory", file("/t/d/2"))
	b.do("in the moved one", file("/t/e/2"))
	if err := errors.Join(other.Mkdir(t.Context(), "/t/d/theirs", client.MkdirOptions{}), os.Mkdir(b.real+"/t/d/theirs", 0o755)); err != nil {
		t.Fatal(err)
	}
	b.do("a name of another client", file("/t/d/theirs"))
	if got, want := tree(t, writable(t, c)), tree(t, b.real); !slices.Equal(got, want) {
		t.Errorf("another mount shows\n%q\nwant\n%q", got, want)
	}
}

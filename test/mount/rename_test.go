package mount

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"goosefs/fuse"
	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// The masters tell what a renamed file is. So the mount asks neither about it nor about its directory, and shows what other mounts show.
func TestMountKnowsAFileThatItHasRenamed(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	dir, _, masters := showCounted(t, c, fuse.Options{Writable: true, UID: -1, GID: -1})
	if err := errors.Join(os.Mkdir(dir+"/d", 0o755), os.WriteFile(dir+"/d/0", []byte("ours"), 0o644)); err != nil {
		t.Fatal(err)
	}
	var file, parent unix.Stat_t
	name, renames := "/d/0", 0
	wait.Until(t, "a stat after a rename takes no call", func() bool {
		renames++
		next := fmt.Sprint("/d/", renames)
		err := unix.Rename(dir+name, dir+next)
		name = next
		before := masters.calls.Load()
		if err = errors.Join(err, unix.Stat(dir+name, &file), unix.Stat(dir+"/d", &parent)); err != nil {
			t.Fatal(err)
		}
		return masters.calls.Load() == before
	})
	f := c.Client()
	if got := stat(t, f, name); file.Ctim.Nano() != got.Changed.UnixNano() || parent.Mtim.Nano() != stat(t, f, "/d").Modified.UnixNano() {
		t.Errorf("the mount shows %v and %v, the masters have %+v", file.Ctim, parent.Mtim, got)
	}

	other := writable(t, c)
	if err := errors.Join(os.WriteFile(other+"/d/new", []byte("of another host"), 0o644), os.Rename(other+"/d/new", other+name)); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the first mount shows what has replaced its file", func() bool {
		got, _ := os.ReadFile(dir + name)
		return string(got) == "of another host"
	})
}

// A rename cannot move the kernel's entry of a directory while it looks up its source. So the mount must have done that, also where the
// kernel knew another directory by the new name.
func TestRenameOfADirectoryThatHasReplacedAnother(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	a, b := h.dirs[0], h.dirs[1]
	check(t, os.MkdirAll(a+"/p/c", 0o755), os.Mkdir(a+"/c", 0o755))
	check(t, unix.Rename(b+"/c", b+"/p/c"))
	check(t, unix.Rename(a+"/p/c", a+"/new"))
}

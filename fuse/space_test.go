package fuse

import (
	"testing"

	"golang.org/x/sys/unix"
)

// A process that is killed while it waits for its own mount can never end: so it does not ask the kernel whether the mount lives.
func TestAliveWithoutKernel(t *testing.T) {
	dir, m := mounted(t, newMemTree(), Options{})
	asked := func() uint64 { return m.took.Read("statfs").Count }
	before := asked()
	m.Alive()
	if n := asked() - before; n != 0 {
		t.Errorf("the kernel passed on %d statfs", n)
	}
	if err := unix.Statfs(dir, new(unix.Statfs_t)); err != nil || asked() != before+1 {
		t.Errorf("statfs of a program: %v, %d in all", err, asked()-before)
	}
}

func TestStatfsShowsTheSpaceOfTheSource(t *testing.T) {
	folder := t.TempDir()
	var disk unix.Statfs_t
	if err := unix.Statfs(folder, &disk); err != nil {
		t.Fatal(err)
	}
	for space, want := range map[string]uint64{UnlimitedSpace: 1 << 50, folder: disk.Blocks * uint64(disk.Frsize)} {
		dir, _ := mounted(t, newMemTree(), Options{Space: space})
		var got unix.Statfs_t
		if err := unix.Statfs(dir, &got); err != nil || got.Blocks*uint64(got.Frsize) != want || got.Bavail == 0 {
			t.Errorf("%s: %+v, %v; want a size of %d", space, got, err, want)
		}
	}
	dir, _ := mounted(t, newMemTree(), Options{Space: folder + "/gone"})
	wantErrno(t, "statfs without the folder", unix.Statfs(dir, new(unix.Statfs_t)), unix.ENOENT)
}

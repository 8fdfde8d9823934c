package mount

import (
	"fmt"
	"os"
	"testing"

	"goosefs/test/rolestest"

	"golang.org/x/sys/unix"
)

const anew = os.O_RDWR | os.O_CREATE | os.O_TRUNC

// fillDirectory makes a directory with so many files that its mount holds it, and queues new files there.
func fillDirectory(t *testing.T, dir string) {
	t.Helper()
	check(t, os.Mkdir(dir, 0o755))
	for i := range 30 {
		check(t, os.WriteFile(fmt.Sprint(dir, "/", i), []byte("x"), 0o644))
	}
}

// A host that makes many files does not tell the masters of each at once. If another host creates the same name meanwhile, they still
// have one file: with one lock, and with the writes of both.
func TestTwoHostsCreateOneFile(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	for round := range 3 {
		dir := fmt.Sprint("/", round)
		fillDirectory(t, h.dirs[0]+dir)
		a, b := openAs(t, h.dirs[0]+dir+"/f", anew), openAs(t, h.dirs[1]+dir+"/f", anew)
		check(t, unix.Flock(int(b.Fd()), unix.LOCK_EX))
		if err := unix.Flock(int(a.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != unix.EAGAIN {
			t.Errorf("the second lock: %v", err)
		}
		_, first := a.WriteAt([]byte("aa"), 0)
		_, second := b.WriteAt([]byte("bb"), 2)
		check(t, first, second, b.Close(), a.Close())
		var here, there unix.Stat_t
		if check(t, unix.Stat(a.Name(), &here), unix.Stat(b.Name(), &there)); here.Ino != there.Ino {
			t.Errorf("the hosts have the inodes %d and %d", here.Ino, there.Ino)
		}
		stored(t, h, dir+"/f", []byte("aabb"))
	}
}

// A new leader does not know which mounts have such files, and waits for all.
func TestUnannouncedFileOutlivesTheLeader(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 3, Workers: 1})
	fillDirectory(t, h.dirs[0]+"/d")
	f := openAs(t, h.dirs[0]+"/d/f", anew)
	h.StopMaster(h.Leader())
	if err := unix.Mkdir(h.dirs[1]+"/d/f", 0o755); err != unix.EEXIST {
		t.Errorf("the other host takes the name: %v", err)
	}
	_, err := f.WriteString("x")
	check(t, err, f.Close())
	stored(t, h, "/d/f", []byte("x"))
}

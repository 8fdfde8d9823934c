package mount

import (
	"os"
	"testing"

	"goosefs/test/rolestest"

	"golang.org/x/sys/unix"
)

// A cluster raises its format with the first write. A lock from before that stays with its file too.
func TestLockBeforeTheFirstWrite(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	write(t, h.Cluster, "f", []byte("x"))
	check(t, unix.Flock(int(open(t, h.dirs[0]+"/f").Fd()), unix.LOCK_EX), os.Rename(h.dirs[0]+"/f", h.dirs[0]+"/g"))
	if err := unix.Flock(int(open(t, h.dirs[1]+"/g").Fd()), unix.LOCK_EX|unix.LOCK_NB); err != unix.EAGAIN {
		t.Errorf("the other host's lock: %v", err)
	}
}

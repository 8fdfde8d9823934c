package access

import (
	"encoding/binary"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"goosefs/metastore"
	"goosefs/test/need"

	"golang.org/x/sys/unix"
)

const neighborID = 4321 // of the user, and of its group

// asNeighbor calls do on a thread whose rights to files are the neighbor's.
func asNeighbor(do func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // the thread ends with this goroutine
		unix.Setfsgid(neighborID)
		unix.Setfsuid(neighborID)
		do()
	}()
	<-done
}

// shuffle gives a file random owners and modes, and sometimes an access control list.
func shuffle(t *testing.T, r *rand.Rand, p string) {
	id := func() int { return neighborID + r.IntN(2) }
	bits := func() uint32 { return r.Uint32N(8) | r.Uint32N(8) }
	mode := fs.FileMode(bits()<<6|bits()<<3|bits()) | fs.ModeSticky*fs.FileMode(r.IntN(2))
	if err := os.Chown(p, id(), id()); err != nil {
		t.Fatal(err)
	}
	if r.IntN(3) == 0 {
		list := binary.LittleEndian.AppendUint32(nil, 2)
		for _, tag := range []uint32{0x01, tagUser, tagOwningGroup, tagGroup, 0x10, 0x20} {
			list = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(list, tag|bits()<<16), uint32(id()))
		}
		if err := unix.Setxattr(p, "system.posix_acl_access", list, 0); err != nil && err != unix.ENOTSUP {
			t.Fatal(err)
		}
	}
	if err := os.Chmod(p, mode); err != nil {
		t.Fatal(err)
	}
}

func TestNeighborGetsWhatTheKernelGives(t *testing.T) {
	need.Root(t)
	top := t.TempDir()
	os.Chmod(filepath.Dir(top), 0o755)
	os.Chmod(top, 0o755)
	r, allowed, all := rand.New(rand.NewPCG(26, 1)), 0, 0
	c := caller{user: "neighbor", neighbor: &account{neighborID, []string{fmt.Sprint(neighborID)}}}
	for round := range 100 {
		above := filepath.Join(top, fmt.Sprint(round))
		folder := above + "/folder"
		for _, err := range []error{
			os.MkdirAll(folder+"/a", 0o755), os.Mkdir(folder+"/b", 0o755), os.WriteFile(folder+"/a/f", nil, 0o644),
			os.Symlink("../a/f", folder+"/b/link"), os.Symlink(folder+"/a", folder+"/to-a"), os.Symlink("loop", folder+"/loop"),
			os.Lchown(folder+"/b/link", neighborID, -1), os.Lchown(folder+"/to-a", neighborID, -1), // or fs.protected_symlinks counts
		} {
			if err != nil {
				t.Fatal(err)
			}
		}
		for _, p := range []string{above, folder, folder + "/a", folder + "/b", folder + "/a/f"} {
			shuffle(t, r, p)
		}
		opens := func(flags int) func(string) error {
			return func(p string) error {
				fd, err := unix.Open(p, flags, 0o600)
				if err == nil {
					unix.Close(fd)
				}
				return err
			}
		}
		for _, try := range []struct {
			action action
			path   string
			kernel func(string) error
		}{
			{toRead, "a", opens(unix.O_RDONLY)}, {toStat, "a/f", opens(unix.O_RDONLY)}, {toStat, "b/link", opens(unix.O_RDONLY)},
			{toStat, "to-a/f", opens(unix.O_RDONLY)}, {toStat, "loop", opens(unix.O_RDONLY)}, {toWrite, "a/f", opens(unix.O_WRONLY)},
			{toMake, "b/new", opens(unix.O_CREAT | unix.O_EXCL)}, {toRemove, "a/f", unix.Unlink},
		} {
			below := strings.Split(try.path, "/")
			known := make([]metastore.Inode, len(below))
			if try.action == toMake {
				known = known[1:]
			}
			got := c.hostAllows(requirement{action: try.action}, Source{Folder: folder}, below, known)
			var err error
			asNeighbor(func() { err = try.kernel(folder + "/" + try.path) })
			if got != (err == nil) {
				t.Errorf("round %d, action %d on %s: allowed is %v, and the kernel says %v", round, try.action, try.path, got, err)
			}
			if all++; got {
				allowed++
			}
		}
	}
	if allowed < all/10 || allowed > all*9/10 {
		t.Errorf("%d of %d were allowed: that tests little", allowed, all)
	}
}

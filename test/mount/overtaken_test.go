package mount

import (
	"errors"
	"os"
	"syscall"
	"testing"
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// farHost adds a mount that announces no new file by its timer. silence cuts it off from the masters, until the host "far" joins again.
func (h hosts) farHost(t *testing.T) (dir string, silence func()) {
	t.Helper()
	dir, m := showAs(t, h.ClientOn(0, func(c *client.Config) { c.Network = h.Net.Host("far") }),
		fuse.Options{Writable: true, UID: -1, GID: -1, AnnounceAfter: time.Hour})
	wait.Until(t, "the mount has a session", func() bool { return m.Stats().Watched })
	return dir, func() {
		for i := range h.Masters {
			h.Net.Silence(rolestest.MasterName(i), "far")
			h.Net.Silence("far", rolestest.MasterName(i))
		}
	}
}

func writeAnew(t *testing.T, path string, content []byte) *os.File {
	t.Helper()
	f := openAs(t, path, anew)
	_, err := f.Write(content)
	check(t, err)
	return f
}

func failsWith(t *testing.T, want error, errs ...error) {
	t.Helper()
	for i, err := range errs {
		if !errors.Is(err, want) {
			t.Errorf("call %d: %v, want %v", i, err, want)
		}
	}
}

// Another host's write does not wait long for a silent host. The truncations that it has overtaken fail, and no others do.
func TestLateTruncationKeepsAcknowledgedWrites(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	names := []string{"/appended", "/closing", "/repeated", "/rewritten", "/alone"}
	for _, name := range names {
		write(t, h.Cluster, name, []byte("old"))
	}
	far, silence := h.farHost(t)
	files := map[string]*os.File{}
	for _, name := range names {
		files[name] = writeAnew(t, far+name, []byte("late"))
	}
	check(t, os.WriteFile(far+"/other", nil, 0o644)) // so that the mount has ids for patches
	silence()
	closed := make(chan error, 1)
	go func() { closed <- files["/closing"].Close() }()
	check(t, addPart(h.dirs[0]+"/appended", os.O_APPEND, []byte("er"), 0), addPart(h.dirs[0]+"/closing", 0, []byte("d"), 1),
		addPart(h.dirs[0]+"/repeated", 0, []byte("d"), 1), os.WriteFile(h.dirs[0]+"/rewritten", []byte("early one"), 0o644))
	h.Join("far")

	failsWith(t, syscall.ESTALE, <-closed, files["/appended"].Sync(), files["/appended"].Close(), files["/repeated"].Sync())
	check(t, files["/repeated"].Truncate(0), files["/repeated"].Close(), files["/rewritten"].Close(), files["/alone"].Close())
	for i, want := range []string{"older", "odd", "", "late", "late"} {
		stored(t, h, names[i], []byte(want))
		wait.Until(t, "the late host reads "+names[i], func() bool {
			got, err := os.ReadFile(far + names[i])
			return err == nil && string(got) == want
		})
	}
}

// The same holds for a host that answers, but has no room for what it has written.
func TestUnpublishableTruncationIsOvertaken(t *testing.T) {
	h := littleRoom(t)
	check(t, os.WriteFile(h.dirs[0]+"/f", []byte("old"), 0o644))
	h.occupy(t, smallCache-3<<20)
	f := writeAnew(t, h.dirs[0]+"/f", randomBytes(2, 3<<20+1<<19))
	check(t, addPart(h.dirs[1]+"/f", os.O_APPEND, []byte("er"), 0), os.Remove(h.dirs[0]+"/only-cached"))
	failsWith(t, syscall.ESTALE, f.Close())
	stored(t, h, "/f", []byte("older"))
}

// A new file that is still in the queue of a silent host does not replace the one that another host has made meanwhile.
func TestLateCreationKeepsAcknowledgedFile(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	far, silence := h.farHost(t)
	const name = "/d/f"
	fillDirectory(t, far+"/d")
	f := writeAnew(t, far+name, []byte("late"))
	silence()
	check(t, addPart(h.dirs[0]+name, os.O_CREATE|os.O_EXCL, []byte("kept"), 0))
	h.Join("far")
	failsWith(t, syscall.EEXIST, f.Close())
	stored(t, h, name, []byte("kept"))
	wait.Until(t, "the late host reads the other file", func() bool {
		got, _ := os.ReadFile(f.Name())
		return string(got) == "kept"
	})
}

// A shortening that cannot be published says so, and comes with the next publication.
func TestShorteningReportsItsFailure(t *testing.T) {
	h := littleRoom(t)
	want := randomBytes(1, 3<<20+1<<19)
	write(t, h.Cluster, "f", make([]byte, len(want)+1))
	h.occupy(t, smallCache-3<<20)
	f := openAs(t, h.dirs[0]+"/f", os.O_WRONLY)
	_, err := f.Write(want)
	check(t, err)
	failsWith(t, syscall.ENOSPC, f.Truncate(int64(len(want))))
	check(t, os.Remove(h.dirs[0]+"/only-cached"), f.Close())
	stored(t, h, "/f", want)
}

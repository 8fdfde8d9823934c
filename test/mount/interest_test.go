package mount

import (
	"os"
	"slices"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// A mount that has not used a directory gets none of its changes, and all of them from its first look on.
func TestMountGetsOnlyWhatItUses(t *testing.T) {
	t.Parallel()
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	check(t, os.MkdirAll(h.dirs[0]+"/job", 0o755), os.MkdirAll(h.dirs[0]+"/data", 0o755), os.WriteFile(h.dirs[0]+"/data/f", []byte("f"), 0o644))
	check(t, h.flush(t.Context(), "/"))
	dir, reader := showAs(t, h.Client(), fuse.Options{})
	wait.Until(t, "the mount has a session", func() bool { return reader.Stats().Watched })
	readOnce(t, dir+"/data/f", []byte("f"))
	before := reader.Stats().Forgotten
	check(t, os.WriteFile(h.dirs[0]+"/job/next", []byte("one"), 0o644), os.Rename(h.dirs[0]+"/job/next", h.dirs[0]+"/job/log"))
	check(t, os.WriteFile(h.dirs[0]+"/job/log", []byte("two"), 0o644))
	if n := reader.Stats().Forgotten - before; n > 0 {
		t.Errorf("%d paths were pushed to it", n)
	}
	readOnce(t, dir+"/job/log", []byte("two"))
	check(t, os.WriteFile(h.dirs[0]+"/job/log", []byte("three"), 0o644))
	readOnce(t, dir+"/job/log", []byte("three"))
}

// What a mount knows deep in a directory stays up to date when that is moved, also if the mount never looks at the new path.
func TestInterestFollowsAMove(t *testing.T) {
	t.Parallel()
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	for name, rename := range map[string]func(from, to string) error{
		"/by-another-mount": func(from, to string) error { return os.Rename(h.dirs[0]+from, h.dirs[0]+to) },
		"/by-the-mount":     func(from, to string) error { return os.Rename(h.dirs[1]+from, h.dirs[1]+to) },
		"/after-the-store":  func(from, to string) error { return h.admin.Rename(t.Context(), from, to) },
	} {
		top := h.dirs[0] + name
		check(t, os.MkdirAll(top+"/a/x/y/z", 0o755), os.Mkdir(top+"/b", 0o755), os.WriteFile(top+"/a/x/y/z/f", []byte("old"), 0o644), h.flush(t.Context(), "/"))
		deep := open(t, h.dirs[1]+name+"/a/x/y/z")
		look := func() (size int64, names []string) {
			var st unix.Stat_t
			_, err := deep.Seek(0, 0)
			names, unlisted := deep.Readdirnames(0)
			check(t, err, unlisted, unix.Fstatat(int(deep.Fd()), "f", &st, 0))
			slices.Sort(names)
			return st.Size, names
		}
		look()
		check(t, rename(name+"/a/x", name+"/b/x"), os.WriteFile(top+"/b/x/y/z/f", []byte("longer"), 0o644))
		var st unix.Stat_t
		check(t, unix.Fstatat(int(deep.Fd()), "f", &st, 0), os.WriteFile(top+"/b/x/y/z/g", nil, 0o644))
		if size, names := look(); st.Size != 6 || size != 6 || !slices.Equal(names, []string{"f", "g"}) {
			t.Errorf("%s: the file has %d and then %d bytes, and the directory %q", name, st.Size, size, names)
		}
	}
}

// A directory shows the time of its last entry, whether the mount knows it from a lookup or from the listing of its parent.
func TestTimesOfUnusedDirectories(t *testing.T) {
	t.Parallel()
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	for _, parent := range []string{"/looked-up", "/listed"} {
		check(t, h.admin.Mkdir(t.Context(), parent+"/d", client.MkdirOptions{Recursive: true}))
		if parent == "/listed" {
			_, err := os.ReadDir(h.dirs[1] + parent)
			check(t, err)
		}
		for _, name := range []string{"/1", "/2", "/3"} {
			shown, err := os.Stat(h.dirs[1] + parent + "/d")
			check(t, err)
			if want := stat(t, h.admin, parent+"/d").Modified; !shown.ModTime().Equal(want) {
				t.Errorf("%s/d has the time %v, want %v", parent, shown.ModTime(), want)
			}
			check(t, h.admin.Touch(t.Context(), parent+"/d"+name))
		}
	}
}

package mount

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/wire/history"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

func statAbsent(t *testing.T, dir string, from, to int) {
	t.Helper()
	for i := from; i < to; i++ {
		if _, err := os.Lstat(fmt.Sprint(dir, "/absent", i)); !os.IsNotExist(err) {
			t.Fatal(err)
		}
	}
}

// asks returns how many lookups and listings a mount asks the masters for while something is done.
func asks(m *fuse.Mounted, do func()) int64 {
	before := m.Stats()
	do()
	return m.Stats().Lookups + m.Stats().Lists - before.Lookups - before.Lists
}

func TestAbsentNamesCallNoMaster(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, SyncInterval: time.Hour})
	check(t, os.Mkdir(c.Root+"/listed", 0o755))
	write(t, c, "listed/f", nil)
	dir, m, masters := showCounted(t, c, fuse.Options{Writable: true, UID: -1, GID: -1, DraftDir: t.TempDir()})
	_, err := os.ReadDir(dir + "/listed")
	check(t, err, os.Mkdir(dir+"/new", 0o755))
	for _, dir := range []string{dir + "/listed", dir + "/new"} {
		n := asks(m, func() {
			for i := range 100 {
				statAbsent(t, dir, 100*i, 100*i+100)
				check(t, os.WriteFile(fmt.Sprint(dir, "/", i), []byte("x"), 0o644))
			}
			_, err := os.ReadDir(dir)
			check(t, err)
		})
		if n != 0 {
			t.Errorf("10,000 absent names between creates, and a listing, took %d calls in %s", n, dir)
		}
		atBest(t, func() error {
			before := masters.calls.Load()
			statAbsent(t, dir, 0, 1000)
			if n := masters.calls.Load() - before; n != 0 {
				return fmt.Errorf("%d calls", n)
			}
			return nil
		})
	}
}

// The calls are those of rsync -a.
func TestCopyingATreeNeedsNoLookups(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	then, looked := time.Unix(1_000_000, 5), func(path string) {
		if _, err := os.Lstat(path); err != nil && !os.IsNotExist(err) {
			t.Fatal(err)
		}
	}
	n := asks(h.mounts[0], func() {
		for _, dir := range []string{"/a", "/a/b", "/a/b/c", "/a/d"} {
			dir = h.dirs[0] + dir
			looked(dir)
			check(t, os.Mkdir(dir, 0o700), os.Chtimes(dir, then, then), os.Chmod(dir, 0o750))
			for i := range 10 {
				name, temporary := fmt.Sprint(dir, "/", i), fmt.Sprint(dir, "/.", i)
				looked(name)
				check(t, openAs(t, temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL).Close())
				looked(temporary)
				check(t, os.Chtimes(temporary, then, then), os.Chmod(temporary, 0o604), os.Rename(temporary, name))
				looked(temporary)
			}
		}
	})
	if n > 1 { // for /a
		t.Errorf("40 files took %d calls", n)
	}
	for _, dir := range h.dirs {
		if info, err := os.Stat(dir + "/a/b/3"); err != nil || info.Mode() != 0o604 || !info.ModTime().Equal(then) {
			t.Errorf("%v, %v", info, err)
		}
	}
}

// The masters give a new directory to the user of the mount, which then gives it to the one who has made it.
func TestDirectoryOfAnotherUserIsComplete(t *testing.T) {
	need.Root(t)
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	dir, m, _ := showCounted(t, c, fuse.Options{Writable: true, AllowOther: true, UID: -1, GID: -1, DraftDir: t.TempDir()})
	check(t, os.Mkdir(dir+"/open", 0o777), os.Chmod(dir+"/open", 0o777))
	parent, made := open(t, dir+"/open"), make(chan error)
	const nobody = 65534
	go func() {
		runtime.LockOSThread() // the thread ends with its user
		made <- errors.Join(unix.Setfsuid(nobody), unix.Mkdirat(int(parent.Fd()), "d", 0o755))
	}()
	check(t, <-made, c.Client().Touch(t.Context(), "/open/later")) // all earlier pushes have come
	var st unix.Stat_t
	n := asks(m, func() {
		check(t, unix.Stat(dir+"/open/d", &st))
		statAbsent(t, dir+"/open/d", 0, 3)
	})
	if n != 0 || st.Uid != nobody {
		t.Errorf("it belongs to %d, and has taken %d calls", st.Uid, n)
	}
}

// What another host has done shows as soon as its call has returned.
func TestCompleteDirectoryFollowsOtherHosts(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	here, there := h.dirs[0]+"/d/", h.dirs[1]+"/d/"
	check(t, os.Mkdir(here, 0o755))
	for name, create := range map[string]func(string) error{
		"file": func(at string) error { return os.WriteFile(at, nil, 0o644) },
		"dir":  func(at string) error { return os.Mkdir(at, 0o755) },
		"link": func(at string) error { return os.Symlink("x", at) },
	} {
		exists := func(name string, want bool) {
			t.Helper()
			if _, err := os.Lstat(here + name); (err == nil) != want {
				t.Errorf("%s: %v", name, err)
			}
		}
		exists(name, false)
		check(t, create(there+name))
		exists(name, true)
		check(t, os.Rename(there+name, there+name+"2"))
		exists(name, false)
		exists(name+"2", true)
		check(t, os.Remove(there+name+"2"))
		exists(name+"2", false)
	}
	statAbsent(t, here, 100, 110) // the other host may have earned a grant, which costs this one its listing
	if n := asks(h.mounts[0], func() { statAbsent(t, here, 0, 100) }); n != 0 {
		t.Errorf("afterwards absent names take %d calls", n)
	}
	if err := os.WriteFile(here+"caf\xe9", nil, 0o644); errnoOf(err) != syscall.EINVAL {
		t.Errorf("a name that is not UTF-8: %v", err)
	}
}

// Where the source is asked for each name, its new objects show at once.
func TestDirectoriesThatAreNeverComplete(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, SyncInterval: time.Millisecond})
	dir, m, _ := showCounted(t, c, fuse.Options{Writable: true, UID: -1, GID: -1, DraftDir: t.TempDir(), WriteType: client.CacheThrough})
	check(t, os.Mkdir(dir+"/d", 0o755))
	_, err := os.ReadDir(dir + "/d")
	check(t, err)
	if n := asks(m, func() { statAbsent(t, dir+"/d", 0, 64) }); n < 64 || n > 64+5 {
		t.Errorf("64 absent names took %d calls", n)
	}
	write(t, c, "d/f", nil)
	time.Sleep(2 * time.Millisecond) // the sync interval
	readOnce(t, dir+"/d/f", nil)
}

// Lookups in vain earn a listing, but never one of the source.
func TestMissesEarnAListing(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	check(t, os.Mkdir(c.Root+"/d", 0o755))
	write(t, c, "d/f", nil)
	for _, err := range c.Client().List(t.Context(), "/d", client.StatOptions{}) {
		check(t, err)
	}
	dir, m, _ := showCounted(t, c, fuse.Options{})
	if n := asks(m, func() { statAbsent(t, dir+"/d", 0, 1000) }); n > 6 {
		t.Errorf("1,000 absent names took %d calls", n)
	}
}

// slowSession is a mount's tree whose pushes arrive late.
type slowSession struct{ fuse.Tree }

func (s slowSession) Bind(b *history.Binding) fuse.Tree { return slowSession{s.Tree.Bind(b)} }

func (s slowSession) NewSession(id uint64, o client.Observer) fuse.Session {
	return s.Tree.NewSession(id, slowObserver{o})
}

type slowObserver struct{ client.Observer }

func (o slowObserver) Changed(paths []string, files []int64, lost bool) {
	if len(paths) > 0 {
		time.Sleep(50 * time.Millisecond)
	}
	o.Observer.Changed(paths, files, lost)
}

// Who has had the leader look at the source finds its new names in a mount, as soon as that call has returned.
func TestSyncWaitsForMounts(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	dir, m := showTree(t, slowSession{fuse.FromClient(c.Client())}, fuse.Options{NegativeTimeout: time.Nanosecond})
	wait.Until(t, "invalidations are pushed", func() bool { return m.Stats().Watched })
	admin, now := c.Client(), client.StatOptions{Sync: true}
	for name, sync := range map[string]func(path string) error{
		"stat": func(path string) error {
			_, err := admin.Stat(t.Context(), path, now)
			return err
		},
		"list": func(string) (failed error) {
			for _, err := range admin.List(t.Context(), "/", now) {
				failed = errors.Join(failed, err)
			}
			return failed
		},
	} {
		_, err := os.ReadDir(dir)
		check(t, err, os.MkdirAll(c.Root+"/"+name+"/below", 0o755), sync("/"+name+"/below"))
		if _, err := os.Stat(dir + "/" + name + "/below"); err != nil {
			t.Errorf("after a %s: %v", name, err)
		}
	}
}

package mount

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// times are st_mtime and st_ctime, in nanoseconds.
type times struct{ modified, changed int64 }

func timesOf(t *testing.T, path string) times {
	t.Helper()
	var st unix.Stat_t
	check(t, unix.Lstat(path, &st))
	return times{st.Mtim.Nano(), st.Ctim.Nano()}
}

// timedHosts has a mount that makes changes, by calls or in its queue, and one that looks on.
type timedHosts struct {
	*rolestest.Cluster
	own, other string
	admin      *client.FS
	queued     bool
}

func eachWayToChange(t *testing.T, test func(*testing.T, timedHosts)) {
	for name, queued := range map[string]bool{"calls": false, "queue": true} {
		t.Run(name, func(t *testing.T) {
			h := timedHosts{Cluster: rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1}), queued: queued}
			var own, other *fuse.Mounted
			h.own, own = showAs(t, h.Client(), fuse.Options{Writable: true, UID: -1, GID: -1, XAttrs: true, LazySync: queued, DraftDir: t.TempDir()})
			h.other, other = showAs(t, h.Client(), fuse.Options{})
			h.admin = h.Client()
			wait.Until(t, "the mounts have sessions", func() bool { return own.Stats().Watched && other.Stats().Watched })
			test(t, h)
		})
	}
}

// newDirectory makes one that the mount holds, or else one of which the other mount has the times.
func (h timedHosts) newDirectory(t *testing.T, dir string) {
	t.Helper()
	if h.queued {
		fillDirectory(t, h.own+dir)
		return
	}
	check(t, h.admin.Mkdir(t.Context(), dir, client.MkdirOptions{}))
	timesOf(t, h.other+dir)
}

// keep checks that times stay as they were shown, on both hosts and at the masters, when the change is in the source.
func (h timedHosts) keep(t *testing.T, what, path string, shown times) {
	t.Helper()
	check(t, h.admin.Flush(t.Context(), "/", func(client.Backlog) {}))
	info := stat(t, h.admin, path)
	stored := times{info.Modified.UnixNano(), info.StatusTime().UnixNano()}
	if own, other := timesOf(t, h.own+path), timesOf(t, h.other+path); own != shown || other != shown || stored != shown {
		t.Errorf("%s showed %v. Now the mount has %v, the other %v, and the masters %v", what, shown, own, other, stored)
	}
}

// nextMillisecond returns the present time, when the masters' times are later.
func nextMillisecond() int64 {
	now := time.Now()
	time.Sleep(time.Millisecond)
	return now.UnixNano()
}

// Incremental backups, tar and git go by st_ctime: it moves with each change and with nothing else, also if st_mtime is in the future.
func TestChangeTime(t *testing.T) {
	need.Root(t) // for chown
	future := time.Now().Add(8 * time.Hour)
	edit := func(at string, flags int, change func(*os.File) error) error {
		f, err := os.OpenFile(at, os.O_WRONLY|flags, 0o644)
		if err != nil {
			return err
		}
		var open, closed unix.Stat_t
		err = errors.Join(change(f), unix.Fstat(int(f.Fd()), &open), f.Close(), unix.Stat(at, &closed))
		if err == nil && open.Ctim != closed.Ctim {
			err = fmt.Errorf("close has moved the time from %v to %v", open.Ctim, closed.Ctim)
		}
		return err
	}
	write := func(f *os.File) error { _, err := f.WriteString("y"); return err }
	copyKeeping := func(f *os.File) error { return errors.Join(write(f), os.Chtimes(f.Name(), future, future)) }
	changes := map[string]func(at string) error{
		"write":           func(at string) error { return edit(at, 0, write) },
		"append":          func(at string) error { return edit(at, os.O_APPEND, write) },
		"write and utime": func(at string) error { return edit(at, 0, copyKeeping) },
		"write and chmod": func(at string) error {
			return edit(at, os.O_TRUNC, func(f *os.File) error { err := write(f); nextMillisecond(); return errors.Join(err, f.Chmod(0o600)) })
		},
		"cp -p": func(at string) error {
			return errors.Join(os.Remove(at), edit(at, os.O_CREATE, func(f *os.File) error { return errors.Join(f.Chmod(0o640), copyKeeping(f)) }))
		},
		"truncate": func(at string) error { return os.Truncate(at, 1) },
		"chmod":    func(at string) error { return os.Chmod(at, 0o600) },
		"chown":    func(at string) error { return os.Chown(at, 5, 5) },
		"utime":    func(at string) error { return os.Chtimes(at, future, future) },
		"xattr":    func(at string) error { return unix.Setxattr(at, "user.a", []byte("b"), 0) },
		"rename":   func(at string) error { return errors.Join(os.Rename(at, at+"2"), os.Rename(at+"2", at)) },
		"link":     func(at string) error { return os.Link(at, at+"2") },
		"rename of a link": func(at string) error {
			err := os.Link(at, at+"2")
			nextMillisecond()
			return errors.Join(err, os.Rename(at+"2", at+"3"))
		},
	}
	eachWayToChange(t, func(t *testing.T, h timedHosts) {
		for what, change := range changes {
			h.newDirectory(t, "/"+what)
			name := "/" + what + "/file"
			check(t, os.WriteFile(h.own+name, []byte("xx"), 0o644), os.Chtimes(h.own+name, future, future))
			if !h.queued {
				timesOf(t, h.other+name)
			}
			before := nextMillisecond()
			if err := change(h.own + name); err != nil {
				t.Errorf("%s: %v", what, err)
			}
			shown := timesOf(t, h.own+name)
			if shown.changed <= before || shown.changed > time.Now().UnixNano() {
				t.Errorf("%s after %d gives the time %d", what, before, shown.changed)
			}
			h.keep(t, what, name, shown)
		}
	})
}

// Python's imports and git's cache of untracked files go by the times of a directory. tar and cp -a set them last.
func TestTimesOfADirectory(t *testing.T) {
	past := time.Unix(1e9, 5)
	changes := map[string]func(dir string) error{
		"create":  func(dir string) error { return os.WriteFile(dir+"/new", []byte("x"), 0o644) },
		"mkdir":   func(dir string) error { return os.Mkdir(dir+"/new", 0o755) },
		"symlink": func(dir string) error { return os.Symlink("old", dir+"/new") },
		"link":    func(dir string) error { return os.Link(dir+"/old", dir+"/new") },
		"rename":  func(dir string) error { return os.Rename(dir+"/old", dir+"/new") },
		"move":    func(dir string) error { return os.Rename(dir+"/old", dir+"/sub/new") },
		"remove":  func(dir string) error { return os.Remove(dir + "/old") },
		"rmdir":   func(dir string) error { return os.Remove(dir + "/sub") },
	}
	eachWayToChange(t, func(t *testing.T, h timedHosts) {
		prepare := func(dir string) {
			h.newDirectory(t, dir)
			check(t, os.WriteFile(h.own+dir+"/old", []byte("x"), 0o644), os.Mkdir(h.own+dir+"/sub", 0o755))
		}
		for what, change := range changes {
			dir := "/" + what
			prepare(dir)
			before := nextMillisecond()
			check(t, change(h.own+dir))
			shown := timesOf(t, h.own+dir)
			if shown.modified <= before || shown.changed != shown.modified {
				t.Errorf("%s after %d gives the times %v", what, before, shown)
			}
			h.keep(t, what, dir, shown)
		}

		prepare("/import")
		for i := range 3 { // the other host has just looked, and waits for nothing
			before := timesOf(t, h.other+"/import")
			nextMillisecond()
			fillDirectory(t, h.own+fmt.Sprint("/import/d", i))
			if timesOf(t, h.other+"/import") == before {
				t.Errorf("the other host shows the old times of a directory with the new name %d", i)
			}
			before = timesOf(t, h.other+fmt.Sprint("/import/d", i))
			nextMillisecond()
			check(t, os.WriteFile(h.own+fmt.Sprint("/import/d", i, "/module"), []byte("x"), 0o644))
			if timesOf(t, h.other+fmt.Sprint("/import/d", i)) == before {
				t.Errorf("the other host shows the old times of directory %d, which was held", i)
			}
		}

		prepare("/tar")
		late, err := os.Create(h.own + "/tar/late")
		check(t, err, os.Chtimes(h.own+"/tar", past, past))
		shown := timesOf(t, h.own+"/tar")
		nextMillisecond()
		_, err = late.WriteString("x")
		check(t, err, late.Close(), os.WriteFile(h.own+"/tar/old", []byte("again"), 0o644))
		if h.keep(t, "utime", "/tar", shown); shown.modified != past.UnixNano() {
			t.Errorf("utime gives the times %v", shown)
		}
	})
}

// The kernels of all hosts hear of it when goosefs finds that another program has added or removed a name.
func TestTimesOfADirectoryFollowItsSource(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	check(t, os.Mkdir(h.Root+"/d", 0o755), os.WriteFile(h.Root+"/d/old", nil, 0o644))
	refresh := func() {
		for _, err := range h.admin.List(t.Context(), "/d", client.StatOptions{Sync: true}) {
			check(t, err)
		}
	}
	shown := func() [2]times { return [2]times{timesOf(t, h.dirs[0]+"/d"), timesOf(t, h.dirs[1]+"/d")} }
	for _, step := range []struct {
		what   string
		change func() error
		moves  bool
	}{
		{"the first listing", func() error { return nil }, false},
		{"a new name", func() error { return os.WriteFile(h.Root+"/d/new", nil, 0o644) }, true},
		{"new bytes", func() error { return os.WriteFile(h.Root+"/d/new", []byte("x"), 0o644) }, false},
		{"a removal", func() error { return os.Remove(h.Root + "/d/old") }, true},
	} {
		before := shown()
		nextMillisecond()
		check(t, step.change())
		refresh()
		for host, now := range shown() {
			if (now.modified != before[host].modified) != step.moves || (now.changed != before[host].changed) != step.moves {
				t.Errorf("after %s, the times on host %d have gone from %v to %v", step.what, host, before[host], now)
			}
		}
	}
}

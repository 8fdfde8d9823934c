package mount

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/fuse"
	"goosefs/fuse/queue"
	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/standin"
	"goosefs/test/wait"
	"goosefs/ufs"
	"goosefs/ufs/object"

	"golang.org/x/sys/unix"
)

// lazyHost is a mount with lazy_sync, whose masters can be silenced.
type lazyHost struct {
	hosts
	dir, drafts string
	mount       *fuse.Mounted
}

func newLazyHost(t *testing.T) lazyHost {
	h := lazyHost{hosts: twoHosts(t, rolestest.Options{Masters: 1, Workers: 1}), drafts: t.TempDir()}
	h.dir, h.mount = showAs(t, h.ClientOn(0, func(c *client.Config) { c.Network = h.Net.Host("far") }),
		fuse.Options{Writable: true, UID: -1, GID: -1, LazySync: true, DraftDir: h.drafts})
	wait.Until(t, "the mount has a session", func() bool { return h.mount.Stats().Watched })
	return h
}

// holdAlone fills a new directory, and cuts the mount off while it holds that.
func (h lazyHost) holdAlone(t *testing.T, dir string) {
	t.Helper()
	fillDirectory(t, h.dir+dir)
	check(t, syncPath(h.dir+dir))
	h.Net.Silence("far", rolestest.MasterName(0))
}

func syncPath(at string) error {
	f, err := os.Open(at)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// What has returned on one host is there for the others, though it is only in the queue.
func TestOtherHostsSeeQueuedChanges(t *testing.T) {
	h := newLazyHost(t)
	for what, sees := range map[string]func(dir string) bool{
		"read": func(dir string) bool { got, _ := os.ReadFile(h.dirs[1] + dir + "/moved"); return string(got) == "x" },
		"list": func(dir string) bool {
			all, _ := os.ReadDir(h.dirs[1] + dir)
			return len(all) == 30 && all[29].Name() == "moved"
		},
		"create": func(dir string) bool { return errors.Is(os.Mkdir(h.dirs[1]+dir+"/moved", 0o755), syscall.EEXIST) },
		"move": func(dir string) bool {
			check(t, h.admin.Rename(t.Context(), dir, dir+"d"))
			_, err := h.admin.Stat(t.Context(), dir+"d/moved", client.StatOptions{})
			return err == nil
		},
		"flush": func(dir string) bool {
			check(t, h.flush(t.Context(), "/"))
			got, _ := os.ReadFile(h.Root + dir + "/moved")
			return string(got) == "x"
		},
	} {
		fillDirectory(t, h.dir+"/"+what)
		if check(t, os.Rename(h.dir+"/"+what+"/29", h.dir+"/"+what+"/moved")); !sees("/" + what) {
			t.Errorf("%s: the last change is missed", what)
		}
	}
}

func TestWhatWaitsForALazyQueue(t *testing.T) {
	h := newLazyHost(t)
	for what, call := range map[string]func(f *os.File) error{
		"fsync":     func(f *os.File) error { return f.Sync() },
		"directory": func(f *os.File) error { return syncPath(filepath.Dir(f.Name())) },
		"lock":      func(f *os.File) error { return unix.Flock(int(f.Fd()), unix.LOCK_EX) },
	} {
		h.holdAlone(t, "/"+what)
		check(t, os.Mkdir(h.dir+"/"+what+"/queued", 0o755))
		f := writeAnew(t, h.dir+"/"+what+"/f", nil)
		var joined atomic.Bool
		defer time.AfterFunc(200*time.Millisecond, func() { joined.Store(true); h.Join("far") }).Stop()
		if err := call(f); err != nil || !joined.Load() {
			t.Fatalf("%s has returned without the masters: %v", what, err)
		}
		check(t, f.Close())
	}
}

// A silent host's changes arrive late, up to the first that another host has crossed. The rest is kept, and reported.
func TestQueueIsParkedAtAConflict(t *testing.T) {
	h := newLazyHost(t)
	h.holdAlone(t, "/d")
	for _, name := range []string{"before", "both", "after"} {
		check(t, os.WriteFile(h.dir+"/d/"+name, []byte("late "+name), 0o644))
	}
	check(t, errors.Join(os.Remove(h.dir+"/d/0"), os.Chmod(h.dir+"/d/1", 0o600)))
	check(t, addPart(h.dirs[0]+"/d/both", os.O_CREATE|os.O_EXCL, []byte("kept"), 0))
	h.Join("far")
	wait.Until(t, "the leader knows where they are", func() bool {
		files, _ := h.admin.Dropped(t.Context(), wire.DroppedQuery{Path: "/"})
		return len(files) == 1 && strings.Contains(files[0].Reason, h.drafts)
	})
	failsWith(t, syscall.EIO, syncPath(h.dir+"/d"), syncPath(h.dir+"/d/1"))
	check(t, errors.Join(syncPath(h.dir+"/d"), syncPath(h.dir+"/d/2")))

	for name, want := range map[string]string{"both": "late both", "after": "late after"} {
		parked, _ := filepath.Glob(h.drafts + "/goosefs-parked-*/files/d/" + name)
		if len(parked) != 1 {
			t.Fatalf("%s is parked in %q", name, parked)
		}
		if got, err := os.ReadFile(parked[0]); err != nil || string(got) != want {
			t.Errorf("%s has %q, %v", parked[0], got, err)
		}
	}
	for name, want := range map[string]string{"before": "late before", "both": "kept", "0": "x", "after": ""} {
		for _, dir := range []string{h.dirs[1], h.dir} {
			wait.Until(t, fmt.Sprintf("%s has %q", name, want), func() bool { got, _ := os.ReadFile(dir + "/d/" + name); return string(got) == want })
		}
	}
}

// A late change of attributes does not undo what another host has done since.
func TestLateAttributesAreParked(t *testing.T) {
	h := newLazyHost(t)
	for what, change := range map[string]func(at string) error{
		"mode":  func(at string) error { return os.Chmod(at, 0o600) },
		"bytes": func(at string) error { return os.WriteFile(at, []byte("secret"), 0) },
	} {
		h.holdAlone(t, "/"+what)
		check(t, os.Chmod(h.dir+"/"+what+"/0", 0o666), change(h.dirs[0]+"/"+what+"/0"))
		h.Join("far")
		failsWith(t, syscall.EIO, syncPath(h.dir+"/"+what))
		if info, err := h.admin.Stat(t.Context(), "/"+what+"/0", client.StatOptions{}); err != nil || info.Mode == 0o666 {
			t.Errorf("%s: the mode is %o; %v", what, info.Mode, err)
		}
		wait.Until(t, "the mount has a session again", func() bool { return h.mount.Stats().Watched })
	}
}

// The journal of a process that has died is sent by the next one, and once.
func TestQueueIsReplayed(t *testing.T) {
	h := newLazyHost(t)
	h.holdAlone(t, "/d")
	check(t, os.WriteFile(h.dir+"/d/f", []byte("queued"), 0o644), os.Chmod(h.dir+"/d/f", 0o600), os.Chown(h.dir+"/d/0", 1, 1), os.Chmod(h.dir+"/d/0", 0o600))
	check(t, os.Rename(h.dir+"/d/f", h.dir+"/d/g"))
	replay := func() {
		left := t.TempDir()
		check(t, os.CopyFS(left, os.DirFS(h.drafts)))
		t.Cleanup(func() { h.Join("far") })
		check(t, queue.Replay(t.Context(), h.Client(), queue.Options{Dir: left}))
		if rest, _ := filepath.Glob(left + "/goosefs-*"); len(rest) > 0 {
			t.Errorf("left: %s", rest)
		}
	}
	_, err := h.admin.Stat(t.Context(), "/d/g", client.StatOptions{}) // the grant is revoked, so all changes are late
	failsWith(t, syscall.ENOENT, err)
	replay()
	stored(t, h.hosts, "/d/g", []byte("queued"))
	check(t, h.admin.Remove(t.Context(), "/d/g", client.RemoveOptions{}))
	replay()
	_, err = h.admin.Stat(t.Context(), "/d/g", client.StatOptions{})
	failsWith(t, syscall.ENOENT, err)
}

// Changes behind damage are parked with the journal, and each mount reports them until a user accepts the loss.
func TestDamagedQueueIsReported(t *testing.T) {
	h := newLazyHost(t)
	h.holdAlone(t, "/d")
	t.Cleanup(func() { h.Join("far") })
	for _, name := range []string{"before", "hit", "after"} {
		check(t, os.WriteFile(h.dir+"/d/"+name, []byte("bytes of "+name), 0o644))
	}
	journals, _ := filepath.Glob(h.drafts + "/goosefs-queue-*")
	text, err := os.ReadFile(journals[0])
	check(t, err)
	text[strings.Index(string(text), "bytes of hit")] ^= 1
	left, name := t.TempDir(), "/"+filepath.Base(journals[0])
	check(t, os.WriteFile(left+name, text, 0o600))
	check(t, queue.Replay(t.Context(), h.Client(), queue.Options{Dir: left}))
	stored(t, h.hosts, "/d/before", []byte("bytes of before"))
	_, err = h.admin.Stat(t.Context(), "/d/after", client.StatOptions{})
	failsWith(t, syscall.ENOENT, err)
	parked := wire.Unaccepted(left)
	if len(parked) != 1 {
		t.Fatalf("parked: %v", parked)
	}
	for name, want := range map[string]string{name: string(text), "/files/d/after": "bytes of after"} {
		if got, err := os.ReadFile(parked[0].Folder + name); string(got) != want {
			t.Errorf("%s has other bytes; %v", name, err)
		}
	}

	showAs(t, h.Client(), fuse.Options{Writable: true, UID: -1, GID: -1, DraftDir: left})
	wait.Until(t, "the leader knows of the damage", func() bool {
		files, _ := h.admin.Dropped(t.Context(), wire.DroppedQuery{Path: "/"})
		return len(files) == 2 && strings.Contains(files[0].Reason, "damaged")
	})

	text = text[:strings.Index(string(text), "ytes of hit")]
	clear(text[2048:4096]) // the mark
	text[3] ^= 1
	harmless := t.TempDir()
	check(t, os.WriteFile(harmless+name, text, 0o600), queue.Replay(t.Context(), h.Client(), queue.Options{Dir: harmless}))
	if rest, _ := os.ReadDir(harmless); len(rest) > 0 {
		t.Errorf("damage to changes that the masters have leaves %v", rest)
	}
}

// The masters check each change of a user, and refuse none that the mount has taken.
func TestQueueOfAnOrdinaryUser(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Permissions: true, Auth: auth.Options{Scheme: auth.SIMPLE}})
	check(t, c.Client().Mkdir(t.Context(), "/home", client.MkdirOptions{Mode: 0o777}))
	drafts := t.TempDir()
	dir, m := showAs(t, c.ClientOf("bob"), fuse.Options{Writable: true, UID: -1, GID: -1, LazySync: true, DraftDir: drafts})
	wait.Until(t, "the mount has a session", func() bool { return m.Stats().Watched })
	d := dir + "/home/d"
	fillDirectory(t, d)
	if journals, _ := filepath.Glob(drafts + "/goosefs-queue-*"); len(journals) != 1 {
		t.Errorf("the mount has the queues %q", journals)
	}
	check(t, errors.Join(os.Mkdir(d+"/sub", 0o755), os.Rename(d+"/0", d+"/sub/0"), os.Symlink("0", d+"/sub/link"), os.Chmod(d+"/sub", 0o555)))
	failsWith(t, syscall.EACCES, os.Mkdir(d+"/sub/new", 0o755), os.Remove(d+"/sub/0"), os.Rename(d+"/1", d+"/sub/1"))
	check(t, syncPath(d))
	if info, err := c.Client().Stat(t.Context(), "/home/d/sub/0", client.StatOptions{}); err != nil || info.Owner != "bob" || info.Length != 1 {
		t.Errorf("%+v, %v", info, err)
	}
}

func TestFoldersThatComeAndGoCostTheBucketLittle(t *testing.T) {
	b := standin.New(standin.Store("amazon"))
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Root: "mem://store", OpenUFS: func(string, map[string]string) (ufs.UFS, string, error) {
		u, err := object.New(object.ProfileNamed("amazon").Apply(object.Options{
			URI: "s3://bucket", Bucket: "bucket", Endpoint: "store.invalid", Region: "r", Plain: true, Transport: b,
		}))
		return u, "s3", err
	}})
	dir, m := showAs(t, c.Client(), fuse.Options{Writable: true, UID: -1, GID: -1})
	wait.Until(t, "the mount has a session", func() bool { return m.Stats().Watched })
	check(t, os.Mkdir(dir+"/d", 0o755))
	const folders = 200
	for i := range folders {
		name := fmt.Sprint(dir, "/d/", i)
		check(t, errors.Join(os.Mkdir(name, 0o755), os.Rename(name, name+"d"), syscall.Rmdir(name+"d")))
	}
	check(t, c.Client().Flush(t.Context(), "/", nil))
	requests := 0
	for _, op := range []standin.Op{standin.List, standin.Head, standin.Put, standin.Copy, standin.Delete, standin.DeleteMany} {
		requests += b.Asked(op)
	}
	if keys := b.Keys(); requests > folders || keys[len(keys)-1] != "d/" {
		t.Errorf("%d requests for %d folders; the bucket has %q", requests, folders, keys)
	}
}

func TestUnmountFailsWithUnsentChanges(t *testing.T) {
	need.Mount(t)
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	dir, drafts := t.TempDir(), t.TempDir()
	f := c.ClientOn(0, func(o *client.Config) { o.Network, o.RetryFor = c.Net.Host("client"), time.Second })
	m, err := fuse.Mount(t.Context(), fuse.FromClient(f), dir, fuse.Options{Writable: true, UID: -1, GID: -1, LazySync: true, DraftDir: drafts})
	check(t, err)
	wait.Until(t, "the mount has a session", func() bool { return m.Stats().Watched })
	fillDirectory(t, dir+"/d")
	check(t, syncPath(dir+"/d"))
	c.Net.Silence("client", rolestest.MasterName(0))
	made := os.Mkdir(dir+"/d/queued", 0o755)
	c.Isolate(rolestest.MasterName(0))
	check(t, errors.Join(m.Unmount(t.Context()), made))
	if err := m.Wait(); err == nil || !strings.Contains(err.Error(), drafts) {
		t.Errorf("the mount ends with %v", err)
	}
	<-m.Ended()
}

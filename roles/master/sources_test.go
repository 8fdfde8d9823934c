package master_test

import (
	"context"
	"iter"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/roles/master"
	"goosefs/test/mem"
	"goosefs/test/standin"
	"goosefs/test/ufstest"
	"goosefs/test/wait"
	"goosefs/ufs"
	"goosefs/ufs/file"
	"goosefs/ufs/object"
)

const syncInterval = "goosefs.user.file.metadata.sync.interval"

// configured gives a master in simulated time the sync intervals of a configuration.
func configured(t *testing.T, o *master.Options, properties ...string) {
	c, _, err := conf.Load(conf.Input{Args: properties, Env: func(string) string { return "" }, EtcDir: "/nonexistent"})
	must(t, err)
	read, err := master.FromConf(c, "test", nil)
	must(t, err)
	o.SyncInterval, o.FollowInterval, o.Election, o.Heartbeat = read.SyncInterval, read.FollowInterval, 2*time.Second, time.Second
}

func TestNewSourcesAreFollowed(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		properties []string
		onPath     string
		asks       client.StatOptions
		shows      bool
	}{
		"by default":              {shows: true},
		"never, on the masters":   {properties: []string{syncInterval + "=-1"}},
		"an hour, on the masters": {properties: []string{syncInterval + "=1h"}},
		"never, on the path":      {onPath: "-1"},
		"never, in the call":      {asks: client.StatOptions{MaxAge: -1}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				source := mem.New()
				source.Put("a", nil)
				m := alone(t, func(o *master.Options) {
					configured(t, o, c.properties...)
				}, map[string]ufs.UFS{"mem://s": source})
				must(t, m.Mount(t.Context(), "/s", "mem://s", client.MountOptions{}))
				must(t, m.UpdateMount(t.Context(), "/s", client.MountOptions{ReadOnly: true}))
				if c.onPath != "" {
					must(t, m.ChangeSettings(t.Context(), "/s", client.SettingsChange{Properties: map[string]string{syncInterval: c.onPath}}))
				}
				for _, err := range m.List(t.Context(), "/s", c.asks) {
					must(t, err)
				}
				source.Put("b", nil)
				time.Sleep(time.Minute)
				if _, err := m.Stat(t.Context(), "/s/b", c.asks); (err == nil) != c.shows {
					t.Errorf("a minute later: %v", err)
				}
			})
		})
	}
}

func TestExistingSourcesAreNotFollowed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sources := map[string]ufs.UFS{"mem://old": mem.New(), "mem://new": mem.New()}
		journal, meta := t.TempDir(), t.TempDir()
		start := func(earlier bool) *lone {
			return alone(t, func(o *master.Options) {
				configured(t, o)
				if o.JournalDir, o.MetaDir = journal, meta; earlier {
					o.FollowInterval = 0
				}
			}, sources)
		}
		for _, name := range []string{"old", "new"} {
			m := start(name == "old")
			must(t, m.Mount(t.Context(), "/"+name, "mem://"+name, client.MountOptions{}))
			wantNames(t, m.FS, "/"+name, false)
			put(t, sources["mem://"+name], "f", "")
			must(t, m.Master.Close())
		}
		m := start(false)
		time.Sleep(time.Minute)
		wantNames(t, m.FS, "/old", false)
		wantNames(t, m.FS, "/new", false, "f")
	})
}

func TestKnownFilesDoNotWaitForASilentSource(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := follow(t, 1, 200, nil)
		below(t, f.FS, "/set", client.StatOptions{})
		time.Sleep(time.Hour)
		f.bucket.delay.Store(int64(time.Hour))
		stat(t, f.FS, f.files[0]) // it finds out
		for _, p := range f.files {
			began := time.Now()
			stat(t, f.FS, p)
			if waited := time.Since(began); waited > time.Second {
				t.Fatalf("%s has waited %s", p, waited)
			}
			time.Sleep(time.Second)
		}
		f.bucket.delay.Store(0)
		f.bucket.Put("set/d0/f0", []byte("longer"))
		time.Sleep(time.Hour)
		if info := stat(t, f.FS, f.files[0]); info.Length != 6 {
			t.Errorf("after the outage: %d bytes", info.Length)
		}
	})
}

func TestStatAndListOutlastAnOutage(t *testing.T) {
	t.Parallel()
	src := faulty()
	put(t, src, "dir/file", "hello")
	m := alone(t, func(o *master.Options) { o.OutageWait = time.Hour }, map[string]ufs.UFS{"mem://root": src})
	down := &ufs.Reason{Errno: syscall.EIO, Temporary: true}
	src.SetPlan(ufstest.Fault{Op: "stat", Times: 2, Err: down}, ufstest.Fault{Op: "list", Times: 2, Err: down})
	stat(t, m.FS, "/dir/file")
	wantNames(t, m.FS, "/dir", false, "file")

	src.SetPlan(ufstest.Fault{Err: down}) // what is known is shown without the hour's wait
	_, err := m.Stat(t.Context(), "/dir/file", client.StatOptions{MaxAge: time.Millisecond})
	must(t, err)

	src.SetPlan(ufstest.Fault{Err: &ufs.Reason{Errno: syscall.EACCES, Text: "ExpiredToken", Temporary: true, Source: true}})
	_, err = m.Stat(t.Context(), "/other", client.StatOptions{})
	want(t, err, syscall.EACCES, "ExpiredToken")
}

// writesDown is a bucket that takes no PUT before a time.
type writesDown struct {
	*standin.Bucket
	until atomic.Int64
}

func (b *writesDown) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodPut && time.Now().UnixNano() < b.until.Load() {
		return nil, syscall.ECONNREFUSED
	}
	return b.Bucket.RoundTrip(r)
}

func TestWriteThroughWaitsUntilTheDeadline(t *testing.T) {
	t.Parallel()
	for key, change := range map[string]func(*testing.T, *lone) error{
		"d/": func(t *testing.T, m *lone) error {
			return m.Mkdir(t.Context(), "/d", client.MkdirOptions{})
		},
		"f": func(t *testing.T, m *lone) error {
			_, err := m.Publish(t.Context(), client.Publication{Path: "/f", Default: client.CacheThrough})
			return err
		},
	} {
		for lasts, stored := range map[time.Duration]bool{45 * time.Second: true, 90 * time.Second: false} {
			synctest.Test(t, func(t *testing.T) {
				b := &writesDown{Bucket: standin.New(standin.Rules{})}
				u, err := object.New(object.Options{URI: "s3://bucket", Bucket: "bucket", Endpoint: "store.invalid", Region: "r", Plain: true, Transport: b})
				must(t, err)
				m := alone(t, func(o *master.Options) { o.OutageWait = time.Minute }, map[string]ufs.UFS{"mem://root": u})
				b.until.Store(time.Now().Add(lasts).UnixNano())
				err = change(t, m)
				if _, has := b.Objects()[key]; has != stored || (err == nil) != stored {
					t.Errorf("%s in an outage of %v: stored %v, %v", key, lasts, has, err)
				}
			})
		}
	}
}

// sickFile is an under file system in which one file cannot be read.
type sickFile struct {
	ufs.UFS
	name string
	why  atomic.Pointer[ufs.Reason] // nil: it is well
}

func (s *sickFile) err() error {
	if why := s.why.Load(); why != nil {
		return why
	}
	return nil
}

func (s *sickFile) Stat(ctx context.Context, name string) (ufs.Info, error) {
	if err := s.err(); name == s.name && err != nil {
		return ufs.Info{}, err
	}
	return s.UFS.Stat(ctx, name)
}

func (s *sickFile) List(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return func(yield func(ufs.Info, error) bool) {
		for info, err := range s.UFS.List(ctx, name) {
			if why := s.err(); info.Name == s.name && why != nil {
				info = ufs.Info{Name: info.Name, Omitted: why}
			}
			if !yield(info, err) {
				return
			}
		}
	}
}

// TestOneSickFile: a file that fails spoils nothing but itself. Its directory says that it is not shown and why, who opens it is
// told the source's reason, and when it is well again it is there.
func TestOneSickFile(t *testing.T) {
	src := &sickFile{UFS: mem.New(), name: "bad"}
	for _, name := range []string{"a", "bad", "c"} {
		put(t, src.UFS, name, name)
	}
	src.why.Store(&ufs.Reason{Errno: syscall.EIO, Text: "the server answered 500", Object: true})
	m := alone(t, nil, map[string]ufs.UFS{"mem://root": src})
	wantNames(t, m.FS, "/", false, "a", "c")
	if got := string(stat(t, m.FS, "/").Xattr["goosefs.omitted"]); got != "1 entry is not shown: bad: the server answered 500" {
		t.Errorf("the directory says %q", got)
	}
	_, err := m.Stat(t.Context(), "/bad", client.StatOptions{})
	want(t, err, syscall.EIO, "the server answered 500")

	src.why.Store(nil)
	id := stat(t, m.FS, "/bad").ID
	wantNames(t, m.FS, "/", true, "a", "bad", "c")
	if got, said := stat(t, m.FS, "/").Xattr["goosefs.omitted"]; said {
		t.Errorf("the directory still says %q", got)
	}

	// A file that is known is not forgotten because the source refuses it for a while.
	src.why.Store(&ufs.Reason{Errno: syscall.EACCES, Text: "the server answered 403", Object: true})
	wantNames(t, m.FS, "/", true, "a", "bad", "c")
	if _, err := m.Stat(t.Context(), "/bad", client.StatOptions{Sync: true}); err == nil {
		t.Error("the source's refusal is not told")
	}
	if got := stat(t, m.FS, "/bad").ID; got != id {
		t.Errorf("the file has another id, %d, not %d: what was cached of it is lost", got, id)
	}
	src.why.Store(&ufs.Reason{Errno: syscall.ENOENT, Text: "the server answered 404", Object: true})
	wantNames(t, m.FS, "/", true, "a", "c")
}

// keptOpen is a local folder for several mounts.
type keptOpen struct{ *file.UFS }

func (keptOpen) Close() error { return nil }

// TestSameBytes: a new mode gives a file in a local folder another version. It keeps its id, and so what is cached of it.
func TestSameBytes(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "f"), []byte("data"), 0o644))
	src, err := file.New(dir, file.Options{})
	must(t, err)
	m := alone(t, nil, map[string]ufs.UFS{"mem://root": keptOpen{src}})
	was := stat(t, m.FS, "/f")
	change := func(mode os.FileMode) {
		t.Helper()
		must(t, os.Chmod(filepath.Join(dir, "f"), mode))
	}
	change(0o600)
	for info, err := range m.List(t.Context(), "/", client.StatOptions{Sync: true}) {
		must(t, err)
		if info.ID != was.ID || info.Mode != 0o600 {
			t.Errorf("after chmod the listing has id %d, mode %o; want %d, 600", info.ID, info.Mode, was.ID)
		}
	}
	change(0o640)
	if info, err := m.Stat(t.Context(), "/f", client.StatOptions{Sync: true}); err != nil || info.ID != was.ID || info.Mode != 0o640 {
		t.Errorf("after chmod the file has id %d, mode %o (%v); want %d, 640", info.ID, info.Mode, err, was.ID)
	}
	must(t, os.WriteFile(filepath.Join(dir, "f"), []byte("DATA"), 0o644))
	if info, err := m.Stat(t.Context(), "/f", client.StatOptions{Sync: true}); err != nil || info.ID == was.ID {
		t.Errorf("other bytes have the same id (%v)", err)
	}
}

// TestFullJournalLeavesSource: what is refused for want of space in the journal has not happened in the source either.
func TestFullJournalLeavesSource(t *testing.T) {
	src := mem.New()
	for _, name := range []string{"moved", "removed"} {
		put(t, src, name, name)
	}
	var free atomic.Int64
	free.Store(1 << 40)
	m := alone(t, func(o *master.Options) { o.FreeSpace = free.Load }, map[string]ufs.UFS{"mem://root": src})
	wantNames(t, m.FS, "/", false, "moved", "removed")
	free.Store(0)
	wait.Until(t, "the master notices that its disk is full", func() bool {
		c, err := m.Cluster(t.Context())
		return err == nil && c.Full
	})
	err := m.Rename(t.Context(), "/moved", "/moved2")
	want(t, err, syscall.ENOSPC, "full")
	err = m.Remove(t.Context(), "/removed", client.RemoveOptions{})
	want(t, err, syscall.ENOSPC, "full")
	if !has(t, src, "moved") || has(t, src, "moved2") || !has(t, src, "removed") {
		t.Error("what was refused was done in the source all the same")
	}
	put(t, src, "later", "later")
	wait.Until(t, "a name that is new in the source is found", func() bool { // the next segment is allocated in the background
		_, err := m.Stat(t.Context(), "/later", client.StatOptions{Sync: true})
		return err == nil
	})
	free.Store(1 << 40)
	wait.Until(t, "changes are taken again", func() bool { return m.Rename(t.Context(), "/moved", "/moved2") == nil })
	if !strings.Contains(strings.Join(names(t, m.FS, "/", false), " "), "moved2") {
		t.Error("the moved file is not listed")
	}
}

// phantomDirectory is a store whose lookups find a directory that its listings do not, as after all its versioned objects were deleted.
type phantomDirectory struct{ ufs.UFS }

func (p phantomDirectory) Stat(ctx context.Context, name string) (ufs.Info, error) {
	if name == "dir" {
		return ufs.Info{Name: name, Dir: true}, nil
	}
	return p.UFS.Stat(ctx, name)
}

func TestDirectoryThatOnlyALookupFindsIsEmpty(t *testing.T) {
	t.Parallel()
	store := mem.New()
	store.Put("dir/f", []byte("x"))
	m := alone(t, nil, map[string]ufs.UFS{"mem://root": phantomDirectory{store}})
	if got := below(t, m.FS, "/dir", client.StatOptions{}); len(got) != 1 {
		t.Fatalf("listed %v", got)
	}
	store.Delete("dir/f")
	store.Delete("dir")
	if got := below(t, m.FS, "/dir", client.StatOptions{Sync: true}); len(got) != 0 {
		t.Errorf("listed %v", got)
	}
}

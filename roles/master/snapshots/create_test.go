package snapshots

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"syscall"
	"testing"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/writeback"
	"goosefs/ufs"
	"goosefs/ufs/frozen"
)

// failingLeader applies commands to a store until it has none left, as a leader that is lost.
type failingLeader struct {
	Leader
	store *metastore.Store
	flush func() // runs in each flush

	mu    sync.Mutex
	index uint64
	left  int // negative: any number
}

var errLost = errors.New("the leader is lost")

func (l *failingLeader) Propose(_ context.Context, c writeback.Command, _ ...string) (*metastore.Result, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.left == 0 {
		return nil, errLost
	}
	l.left, l.index = l.left-1, l.index+1
	result := l.store.Apply(l.index, [][]byte{c.Encode()})[0]
	if err, failed := result.(error); failed {
		return nil, err
	}
	return result.(*metastore.Result), nil
}

func (l *failingLeader) Unmount(ctx context.Context, p string) error {
	_, err := l.Propose(ctx, metastore.RemoveMount{Path: p})
	return err
}

func (l *failingLeader) Confirm(context.Context) error                              { return nil }
func (l *failingLeader) Header(context.Context) metastore.Header                    { return metastore.Header{Time: 1} }
func (l *failingLeader) LoadTree(context.Context, metastore.Resolution, bool) error { return nil }

func (l *failingLeader) Flush(context.Context, string) error {
	l.flush()
	return nil
}

func (l *failingLeader) Stat(_ context.Context, p string) (metastore.Resolution, error) {
	return l.store.Resolve(p)
}

func (l *failingLeader) Read(ctx context.Context, _ metastore.Mount, read func(context.Context, ufs.UFS) error) error {
	return read(ctx, keepsAll{})
}

// keepsAll is a source that has every version but those called gone.
type keepsAll struct {
	ufs.UFS
	bucket
}

func (keepsAll) Open(context.Context, string, ufs.Version, int64, int64) (io.ReadCloser, error) {
	return io.NopCloser(strings.NewReader("x")), nil
}

func (keepsAll) FindAndList(_ context.Context, _ string, files []ufs.Sought, _ func(ufs.Info)) (string, error) {
	for i, f := range files {
		if f.Version != "gone" {
			files[i].Readable, files[i].Lasting = true, f.Version
		}
	}
	return "", nil
}

// newService has a source at /, with the files a and sub/b.
func newService(t *testing.T) (*Service, *failingLeader) {
	store, err := metastore.Open(t.TempDir(), metastore.Options{ChangesKept: 100})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	l := &failingLeader{store: store, left: -1, flush: func() {}}
	l.do(t, metastore.AddMount{Path: "/", UFS: "mem://root"})
	l.load(t, "/", metastore.Entry{Name: "a", Length: 1, Version: "1"}, metastore.Entry{Name: "sub", Dir: true})
	l.load(t, "/sub", metastore.Entry{Name: "b", Length: 1, Version: "v1:id etag"})
	return &Service{Store: store, Leader: l, Access: &access.Checker{Disabled: true}}, l
}

func (l *failingLeader) do(t *testing.T, c writeback.Command) {
	t.Helper()
	if _, err := l.Propose(t.Context(), c); err != nil {
		t.Fatal(err)
	}
}

func (l *failingLeader) load(t *testing.T, dir string, entries ...metastore.Entry) {
	t.Helper()
	r, _ := l.store.Resolve(dir)
	l.do(t, metastore.LoadEntries{Dir: dir, DirID: r.Inode.ID, Entries: entries, Final: true})
}

// After a leader is lost at any command, no directory is taken for loaded that lacks entries, and the repeated call completes the snapshot.
func TestLeaderIsLostAtEachCommand(t *testing.T) {
	t.Parallel()
	req := &clusterpb.CreateSnapshotRequest{Path: "/", Name: "v", Id: "own"}
	for commands := 0; ; commands++ {
		s, l := newService(t)
		l.left = commands
		_, err := s.CreateSnapshot(t.Context(), req)
		if err == nil && commands > 5 {
			return
		}
		if !errors.Is(err, errLost) {
			t.Fatalf("after %d commands: %v", commands, err)
		}
		l.left = -1
		if m := s.Store.MountAt("/.snapshots/v"); m.Path == "/.snapshots/v" {
			for dir, children := range map[string]int64{m.Path: 2, m.Path + "/sub": 1} {
				if r, _ := s.Store.Resolve(dir); r.Inode != nil && r.Inode.ChildrenLoaded && r.Inode.Children != children {
					t.Errorf("after %d commands, %s is loaded with %d entries", commands, dir, r.Inode.Children)
				}
			}
			for _, err := range frozen.NewSnapshot(m.UFS, m.Options).List(t.Context(), "") {
				if !errors.Is(err, syscall.EIO) {
					t.Errorf("a listing of what is not loaded: %v", err)
				}
			}
			_, unread := s.VerifySnapshot(t.Context(), &clusterpb.SnapshotName{Name: "v"})
			_, taken := s.CreateSnapshot(t.Context(), &clusterpb.CreateSnapshotRequest{Path: "/", Name: "v", Id: "other"})
			if !errors.Is(unread, syscall.EBUSY) || !errors.Is(taken, syscall.EBUSY) {
				t.Errorf("after %d commands: %v; %v", commands, unread, taken)
			}
		}
		for range 2 { // the second finds it complete
			if _, err := s.CreateSnapshot(t.Context(), req); err != nil {
				t.Fatalf("repeated after %d commands: %v", commands, err)
			}
		}
		if found, err := s.VerifySnapshot(t.Context(), &clusterpb.SnapshotName{Name: "v"}); err != nil || found.GetFiles() != 2 {
			t.Errorf("repeated after %d commands: %v, %v", commands, found, err)
		}
	}
}

func TestFeedLeavesOutTheEntries(t *testing.T) {
	t.Parallel()
	s, _ := newService(t)
	before := s.Store.FeedEnd()
	_, err := s.CreateSnapshot(t.Context(), &clusterpb.CreateSnapshotRequest{Path: "/", Name: "v", Id: "id"})
	changes, _, _, failed := s.Store.Changes(before, 100)
	if err != nil || failed != nil || len(changes) == 0 {
		t.Fatalf("%d changes: %v, %v", len(changes), err, failed)
	}
	for _, c := range changes {
		if strings.HasPrefix(c.Entry.Path(), "/.snapshots/v/") {
			t.Errorf("the feed has %s", c.Entry.Path())
		}
	}
}

func TestFlawsAreNamed(t *testing.T) {
	t.Parallel()
	s, l := newService(t)
	l.load(t, "/", metastore.Entry{Name: "lost", Length: 1, Version: "gone"}, metastore.Entry{Name: "unread", Dir: true})
	flushes := 0
	l.flush = func() { flushes++ }
	made, err := s.CreateSnapshot(t.Context(), &clusterpb.CreateSnapshotRequest{Path: "/", Name: "v", Id: "id", Sync: true})
	if r, _ := s.Store.Resolve("/.snapshots/v/lost"); err != nil || len(made.GetFlaws()) != 2 || r.Inode != nil || flushes != 2*captureTries {
		t.Errorf("%v, %v, after %d flushes", made, err, flushes)
	}
	l.load(t, "/", metastore.Entry{Name: "weak", Length: 1, Version: "3", Weak: true})
	if _, err := s.CreateSnapshot(t.Context(), &clusterpb.CreateSnapshotRequest{Path: "/", Name: "w", Id: "id"}); !errors.Is(err, syscall.ENOTSUP) {
		t.Errorf("a file without a good version: %v", err)
	}
}

func TestTakePending(t *testing.T) {
	then := &metastore.Inode{ID: 1, Length: 3, Mode: 0o600}
	for _, c := range []struct {
		stored  *metastore.Inode
		version string // empty: it is left out
		flawed  bool
	}{
		{&metastore.Inode{ID: 1, Length: 3, Version: "same"}, "same", false},
		{&metastore.Inode{ID: 2, Length: 4, Version: "later"}, "later", true},
		{nil, "", true},
	} {
		var got capture
		got.takePending("a", then, c.stored)
		version := ""
		for _, it := range got.items {
			version = it.Version
		}
		if version != c.version || got.unsettled != c.flawed || len(got.flaws) > 0 != c.flawed {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}

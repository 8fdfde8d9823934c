package writeback

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/metastore"
	"goosefs/test/standin"
	"goosefs/test/ufstest"
	"goosefs/ufs"
	objects "goosefs/ufs/object"
)

// reopening is a leader whose store can be opened anew, and then knows nothing of the changes so far.
type reopening struct {
	Leader
	t      *testing.T
	bucket *standin.Bucket
	store  atomic.Pointer[objects.UFS]
}

func (r *reopening) UseSource(_ metastore.Mount, do func(ufs.UFS) error) error {
	return do(r.store.Load())
}

func (r *reopening) reopen() {
	u, err := objects.New(objects.ProfileNamed("cos").Apply(objects.Options{
		URI: "cosn://bucket", Bucket: "bucket", Endpoint: "store.invalid", Region: "r", Plain: true, Transport: r.bucket,
	}))
	if err != nil {
		r.t.Fatal(err)
	}
	r.store.Store(u)
}

// lateStand is a log over a bucket that lists none of its changes.
type lateStand struct {
	*stand
	leader *reopening
}

func newLateStand(t *testing.T) lateStand {
	leader := &reopening{t: t, bucket: standin.New(standin.Rules{ListingLag: 24 * time.Hour})}
	leader.reopen()
	return lateStand{newStand(t, nil, func(o *Options) { leader.Leader, o.Leader = o.Leader, leader }), leader}
}

func (s lateStand) change(path string, command func(metastore.Header) Command) {
	s.tb.Helper()
	s.must(s.Apply(s.ctx, Change{Path: path, Header: s.Header(), Command: command}))
}

func (s lateStand) makeDirs(paths ...string) {
	for _, path := range paths {
		s.change(path, func(h metastore.Header) Command {
			return metastore.CreateDirectory{Header: h, Path: path, Persisted: true}
		})
	}
}

func (s lateStand) move(from, to string) {
	s.change(from, func(h metastore.Header) Command { return metastore.Rename{Header: h, Src: from, Dst: to} })
}

func (s lateStand) removeAll(path string) {
	s.change(path, func(h metastore.Header) Command { return metastore.Delete{Header: h, Path: path, Recursive: true} })
}

func isMark(key string) bool { return strings.Contains(key, ".goosefs-attrs-") }

// wantStored lets the log run, and compares the bucket's keys, apart from the marks of attributes, with a list that spaces separate.
func (s lateStand) wantStored(want string) {
	s.tb.Helper()
	time.Sleep(time.Minute)
	changes, _ := s.store.Backlog(1)
	if got := slices.DeleteFunc(s.leader.bucket.Keys(), isMark); changes != 0 || !slices.Equal(got, strings.Fields(want)) {
		s.tb.Fatalf("%d changes are pending, and the bucket has %q; want %s", changes, got, want)
	}
}

func TestDirectoriesGoWithWhatAFormerLeaderWrote(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newLateStand(t)
		s.makeDirs("/tmp", "/tmp/empty", "/tmp/sub")
		for _, path := range []string{"/tmp/a", "/tmp/b", "/tmp/sub/c"} {
			s.publish(path, path, false)
		}
		s.wantStored("tmp/ tmp/a tmp/b tmp/empty/ tmp/sub/ tmp/sub/c")

		s.leader.reopen()
		release := s.pause()
		s.move("/tmp", "/out")
		s.move("/out/b", "/b") // the namespace no longer has these in the directory when it is copied
		s.move("/out/sub", "/sub")
		release()
		s.wantStored("b out/ out/a out/empty/ sub/ sub/c")

		s.leader.reopen()
		s.removeAll("/out")
		s.wantStored("b sub/ sub/c")
	})
}

// pause keeps all records from starting until release.
func (s lateStand) pause() (release func()) {
	resume := make(chan struct{})
	wait := func() { <-resume }
	s.beforeSteps.Store(&wait)
	return func() { close(resume) }
}

func TestLateListingChangesNothingThatAFormerLeaderDid(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newLateStand(t)
		listing := func() (c metastore.LoadEntries) {
			all, err := ufstest.Collect(s.ctx, s.leader.store.Load(), "")
			s.must(nil, err)
			for _, info := range all {
				c.Entries = append(c.Entries, metastore.Entry{Name: info.Name, Dir: info.Dir, Length: info.Size, Version: string(info.Version)})
			}
			return c
		}
		for _, key := range []string{"removed", "replaced", "tree/f", "theirs-gone"} {
			s.leader.bucket.Put(key, []byte("old"))
		}
		c := listing()
		c.Header, c.Dir, c.DirID, c.Final = s.Header(), "/", metastore.RootID, true
		s.must(s.ProposeReserved(s.ctx, c))
		s.publish("/new", "new", false)
		s.publish("/replaced", "other", false)
		s.removeAll("/removed")
		s.move("/tree", "/moved")
		s.wantStored("moved/f new replaced theirs-gone")
		s.leader.bucket.Delete("theirs-gone")
		s.leader.bucket.Put("theirs-new", nil)

		s.leader.reopen()
		c = listing()
		if len(c.Entries) != 4 {
			t.Fatalf("the listing is not late: %+v", c.Entries)
		}
		for _, name := range []string{"new", "theirs-gone"} {
			c.Gone = append(c.Gone, metastore.Gone{Name: name})
		}
		root, err := s.store.Resolve("/")
		s.must(nil, err)
		look, err := s.Look(s.ctx, "/")
		s.must(nil, err)
		defer look.End()
		s.must(nil, look.Confirm(s.ctx, root, &c))
		if len(c.Entries) != 1 || c.Entries[0].Name != "theirs-new" || len(c.Gone) != 1 || c.Gone[0].Name != "theirs-gone" {
			t.Errorf("the namespace is told of %+v, and that %+v are gone", c.Entries, c.Gone)
		}
	})
}

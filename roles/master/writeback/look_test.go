package writeback

import (
	"errors"
	"path"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/metastore"
	"goosefs/test/mem"
)

// holdSettling holds the commit that ends the only record, until release is called.
func (s *stand) holdSettling() (release func()) {
	reached, released := make(chan struct{}), make(chan struct{})
	hold := func() { close(reached); <-released }
	s.beforeSteps.Store(new(func() { s.beforeSteps.Store(&hold) })) // the first steps claim it
	<-reached
	return func() { close(released); synctest.Wait() }
}

func (s *stand) look(dir string) *Look {
	k, err := s.Look(s.ctx, dir)
	s.must(nil, err)
	s.tb.Cleanup(k.End)
	return k
}

// load tells the namespace of files that a look has found in a directory. With none, it is a miss.
func (s *stand) load(k *Look, dir string, names ...string) error {
	return k.Tell(s.ctx, func(settled func(string) bool) error {
		r, err := s.store.Resolve(dir)
		if err != nil || len(names) == 0 {
			return err
		}
		c := metastore.LoadEntries{Header: s.Header(), Dir: dir, DirID: r.Inode.ID}
		for _, name := range names {
			if !settled(path.Join(dir, name)) {
				c.Entries = append(c.Entries, metastore.Entry{Name: name, Version: "v"})
			}
		}
		_, err = s.ProposeReserved(s.ctx, c)
		return err
	})
}

func (s *stand) knows(path string) bool {
	r, _ := s.store.Resolve(path)
	return r.Inode != nil
}

func (s *stand) remove(path string) {
	s.must(s.Apply(s.ctx, Change{Path: path, Header: s.Header(), Command: func(h metastore.Header) Command {
		return metastore.Delete{Header: h, Path: path}
	}}))
}

// started calls do in the background, and returns when that has ended or is blocked.
func started(do func() error) chan error {
	done := make(chan error, 1)
	go func() { done <- do() }()
	synctest.Wait()
	return done
}

func TestLookupsDoNotWaitForSettling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStand(t, mem.New())
		s.must(s.ProposeReserved(s.ctx, metastore.AddMount{Path: "/other", UFS: "mem://other"}))
		s.publish("/f", "x", false)
		defer s.holdSettling()()
		for _, dir := range []string{"/", "/other"} {
			for _, found := range [][]string{nil, {"hit"}} {
				done := started(func() error { return s.load(s.look(dir), dir, found...) })
				if len(done) == 0 {
					t.Fatalf("a lookup in %s that finds %v waits", dir, found)
				}
				s.must(nil, <-done)
			}
			if !s.knows(path.Join(dir, "hit")) {
				t.Errorf("what was found in %s is not known", dir)
			}
		}
	})
}

func TestLookInheritsOutcomesInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStand(t, mem.New())
		s.publish("/f", "x", false)
		time.Sleep(2 * quietWait)
		before := s.look("/")
		s.remove("/f")
		release := s.holdSettling()
		meanwhile := s.look("/")
		release()
		for _, k := range []*Look{before, meanwhile} {
			s.must(nil, s.load(k, "/", "f"))
			if s.knows("/f") {
				t.Fatal("a removed file is back")
			}
		}
	})
}

func TestSettlingWaitsOnlyForTellsThatOverlap(t *testing.T) {
	for dir, waits := range map[string]bool{"/": true, "/other": false} {
		synctest.Test(t, func(t *testing.T) {
			s := newStand(t, mem.New())
			s.must(s.ProposeReserved(s.ctx, metastore.AddMount{Path: "/other", UFS: "mem://other"}))
			s.publish("/f", "x", false)
			pending := func() bool {
				time.Sleep(2 * quietWait)
				changes, _ := s.store.Backlog(s.store.MountAt("/").ID)
				return changes > 0
			}
			k, end := s.look(dir), make(chan error)
			started(func() error { return k.Tell(s.ctx, func(func(string) bool) error { return <-end }) })
			if pending() != waits {
				t.Errorf("settling waits for a tell in %s: %v", dir, !waits)
			}
			close(end)
			if pending() {
				t.Error("the record does not settle after the tell")
			}
		})
	}
}

func TestTellWaitsOnlyForWhatMaySpoilIt(t *testing.T) {
	moved, reread := outcome{paths: []string{"/d"}, moves: true}, outcome{paths: []string{"/d/f"}, rereads: true}
	for _, c := range []struct {
		announced      outcome
		touched        []string
		waits, spoiled []string
	}{
		{moved, nil, []string{"/d", "/d/e"}, []string{"/d", "/d/e"}},
		{reread, reread.paths, []string{"/", "/d"}, []string{"/", "/d"}},
		{reread, nil, []string{"/", "/d"}, nil},
	} {
		for _, dir := range []string{"/", "/d", "/d/e", "/other"} {
			synctest.Test(t, func(t *testing.T) {
				ls := newLooks()
				f, _ := ls.publish([]outcome{c.announced})
				done := started(func() error {
					_, err := ls.beginTell(t.Context(), ls.add(dir))
					return err
				})
				waits := len(done) == 0
				ls.finish(f, narrowed(f.outcomes, c.touched))
				spoiled := errors.Is(<-done, syscall.ESTALE)
				if waits != slices.Contains(c.waits, dir) || spoiled != slices.Contains(c.spoiled, dir) {
					t.Errorf("%+v: a tell in %s waits: %v, is spoiled: %v", c, dir, waits, spoiled)
				}
			})
		}
	}
}

// The store shows that a record is over before its commit has returned. Who has waited for it must not look earlier than that.
func TestLookAfterAnAwaitedRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ls, ended := newLooks(), []outcome{{seq: 7, paths: []string{"/d/f"}}}
		f, _ := ls.publish(ended)
		if err := ls.awaitFinish(t.Context(), 8); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(time.Second, func() { ls.finish(f, ended) })
		if err := ls.awaitFinish(t.Context(), 7); err != nil || ls.settled(ls.add("/d"), "/d/f") {
			t.Errorf("the look omits the path; %v", err)
		}
	})
}

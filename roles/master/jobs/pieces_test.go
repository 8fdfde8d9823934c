package jobs

import (
	"slices"
	"testing"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/workers"
)

// stand is a load with files of 10 bytes.
type stand struct {
	*fileLoad
	now time.Time
}

func newStand(limits loadLimits) *stand {
	return &stand{newLoad(limits, metastore.JobProgress{}, 0), time.Unix(1000, 0)}
}

func (s *stand) add(path string, ids ...int64) {
	s.Add(&loadFile{Path: path, Length: 10}, []workers.LoadRange{{Len: 10, Workers: ids}})
}

func (s *stand) next(t *testing.T, worker int64, want ...string) *loadOrder {
	t.Helper()
	o := s.Next(worker, false, s.now)
	var paths []string
	if o != nil {
		for _, p := range o.Pieces {
			paths = append(paths, p.File.Path)
		}
	}
	if !slices.Equal(paths, want) {
		t.Fatalf("worker %d is to load %v, want %v", worker, paths, want)
	}
	return o
}

// TestCursor: what is logged ends before the first file that is not done, and what is shown does not.
func TestCursor(t *testing.T) {
	s := newStand(loadLimits{Files: 4, Batch: 2})
	s.add("/a", 1)
	s.add("/b", 2)
	s.Add(&loadFile{Path: "/c", Length: 10}, nil)
	s.Fail("/d", "why")
	if s.Room() {
		t.Error("there is room for a fifth file")
	}
	a, b := s.next(t, 1, "/a"), s.next(t, 2, "/b")
	s.End(b.ID, 0, "", false, s.now)
	if done, now := s.Done(), s.Now(); done.Cursor != "" || now.Files != 1 || now.CachedFiles != 1 || now.Failed != 1 {
		t.Errorf("done %+v, now %+v", done, now)
	}
	s.End(a.ID, 0, "", false, s.now)
	s.End(a.ID, 0, "", false, s.now) // told twice
	if done := s.Done(); done.Cursor != "/d" || done.Files != 2 || done.Bytes != 20 || done.CachedBytes != 10 || done.Failed != 1 || !s.Idle() {
		t.Errorf("in the end %+v", done)
	}
	if s.Hear(a.ID, s.now) {
		t.Error("an order that is over is expected")
	}
}

func TestRetries(t *testing.T) {
	s := newStand(loadLimits{Files: 10, Batch: 10})
	s.add("/a", 1)
	s.add("/gone", 1)
	o := s.next(t, 1, "/a", "/gone")
	s.End(o.ID, 1, "no such file", true, s.now)
	for try := 1; ; try++ {
		s.End(o.ID, 0, "silence", false, s.now)
		if s.Idle() {
			if try != tries {
				t.Errorf("given up after %d tries", try)
			}
			break
		}
		s.next(t, 1)
		s.now = s.now.Add(time.Minute)
		o = s.next(t, 1, "/a")
	}
	if f := s.Done().Failures; len(f) != 2 || f[0].Reason != "silence" || f[1].Reason != "no such file" {
		t.Errorf("failures %v", f)
	}
}

// TestWorkersGo: what a worker had that is gone, or says nothing, others get; if they have it already, it is done.
func TestWorkersGo(t *testing.T) {
	s := newStand(loadLimits{Files: 10, Batch: 1})
	s.add("/a", 1, 2)
	s.add("/b", 1)
	s.add("/c", 3)
	first := s.next(t, 1, "/a")
	silent := s.next(t, 3, "/c")
	other := s.next(t, 2, "/a")
	s.End(other.ID, 0, "", false, s.now)
	s.now = s.now.Add(silence + 1)
	s.Desert(func(worker, _ int64) bool { return worker != 1 }, s.now)
	if s.Expects(first.ID) || s.Expects(silent.ID) {
		t.Error("orders of workers that are gone are expected")
	}
	s.House(func(*loadPiece) int64 { return 0 })
	s.House(func(p *loadPiece) int64 {
		if slices.Contains(p.Others(), 2) {
			return -1
		}
		return 2
	})
	for !s.Idle() {
		o := s.Next(2, false, s.now)
		if o == nil {
			t.Fatalf("nobody loads the rest: %+v", s.Now())
		}
		s.End(o.ID, 0, "", false, s.now)
	}
	if done := s.Done(); done.Files != 3 || done.Cursor != "/c" {
		t.Errorf("%+v", done)
	}
}

// TestSettling: what a worker has done, and the master has not, nobody else gets, and it is told only once.
func TestSettling(t *testing.T) {
	s := newStand(loadLimits{Files: 10, Batch: 10})
	s.add("/a", 1)
	s.add("/b", 1)
	o := s.next(t, 1, "/a", "/b")
	if !s.Settle(o.ID, 0) || s.Settle(o.ID, 0) || s.Settle(o.ID, 2) || s.Settle(o.ID+1, 0) {
		t.Error("what is settled is not the first piece, once")
	}
	s.Desert(func(int64, int64) bool { return false }, s.now)
	s.House(func(*loadPiece) int64 { return 2 })
	other := s.next(t, 2, "/b")
	s.End(o.ID, 0, "", false, s.now)
	s.End(other.ID, 0, "", false, s.now)
	if done := s.Done(); done.Files != 2 || !s.Idle() {
		t.Errorf("in the end %+v", done)
	}
}

func TestBandwidth(t *testing.T) {
	limits := loadLimits{Files: 1000, Batch: 1, Bandwidth: 100}
	s := newStand(limits)
	for range 100 {
		s.add("/f", 1)
	}
	loaded := 0
	for end := s.now.Add(5 * time.Second); s.now.Before(end); s.now = s.now.Add(50 * time.Millisecond) {
		for o := s.Next(1, false, s.now); o != nil; o = s.Next(1, false, s.now) {
			loaded += 10
			s.End(o.ID, 0, "", false, s.now)
		}
	}
	if loaded < 490 || loaded > 530 {
		t.Errorf("%d bytes in 5 s, want 500", loaded)
	}
	if n := limits.PieceSize(); n != 1<<20 {
		t.Errorf("pieces of %d bytes", n)
	}
}

package writeback

import (
	"context"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/mem"
)

// deafTo is a store that fails slowly for one name.
type deafTo struct {
	*mem.UFS
	name  string
	asked atomic.Int32
}

func (s *deafTo) PutFile(ctx context.Context, d ufs.Draft, content []byte) (ufs.Info, error) {
	if d.Name != s.name {
		return s.UFS.PutFile(ctx, d, content)
	}
	return s.Landed(ctx, d, "")
}

func (s *deafTo) Landed(ctx context.Context, d ufs.Draft, receipt string) (ufs.Info, error) {
	if d.Name != s.name {
		return s.UFS.Landed(ctx, d, receipt)
	}
	s.asked.Add(1)
	select {
	case <-time.After(10 * time.Second):
	case <-ctx.Done():
	}
	return ufs.Info{}, syscall.ETIMEDOUT
}

// During an upgrade a store that is down holds up no other one, and is asked ever less often.
func TestClosedLogWithAStoreDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &deafTo{UFS: mem.New(), name: "stuck"}
		s := newStand(t, store)
		s.older.Store(true)
		s.must(s.ProposeReserved(s.ctx, metastore.AddMount{Path: "/down", UFS: "mem://down"}))
		s.publish("/down/stuck", "x", false)
		s.publish("/a", "x", false)
		time.Sleep(2 * time.Second)

		began := time.Now()
		s.must(s.Apply(s.ctx, Change{Path: "/b", Header: s.Header(), Command: func(h metastore.Header) Command {
			return metastore.Rename{Header: h, Src: "/a", Dst: "/b"}
		}}))
		if !s.has("b") || time.Since(began) > 0 {
			t.Errorf("the rename has reached the store: %v, after %s of simulated time", s.has("b"), time.Since(began))
		}
		time.Sleep(10 * time.Minute)
		if open, _ := s.store.LogState(); open || store.asked.Load() < 5 || store.asked.Load() > 20 {
			t.Errorf("the log is open: %v; the store was asked %d times", open, store.asked.Load())
		}
	})
}

// An older leader has given a file its name in the store, and lost the lead before it could note that. The file is written again at once.
func TestReplaceWhatAnOlderLeaderHasPlaced(t *testing.T) {
	for _, rotated := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			store := mem.New()
			s := newStand(t, store)
			s.older.Store(true)
			synctest.Wait() // for the first round, which has nothing to do
			s.publish("/f", "one", false)
			placed, err := store.PutFile(s.ctx, ufs.Draft{Name: "f", Size: 3}, []byte("one"))
			s.must(nil, err)
			s.must(s.ProposeReserved(s.ctx, metastore.SetAttribute{Header: s.Header(), Path: "/f", Version: new(string(placed.Version))}))
			if rotated {
				s.must(s.Apply(s.ctx, Change{Path: "/g", Touched: []string{"/f", "/g"}, Header: s.Header(), Command: func(h metastore.Header) Command {
					return metastore.Rename{Header: h, Src: "/f", Dst: "/g"}
				}}))
			}
			s.publish("/f", "second", false)
			time.Sleep(time.Minute)
			if info, err := store.Stat(s.ctx, "f"); err != nil || info.Size != 6 || s.has("g") != rotated {
				t.Errorf("rotated %t: the store has %d bytes of the file; %v", rotated, info.Size, err)
			}
		})
	}
}

// mute is a store that loses the answer to its first write.
type mute struct {
	*mem.UFS
	lost atomic.Bool
}

func (s *mute) PutFile(ctx context.Context, d ufs.Draft, content []byte) (ufs.Info, error) {
	info, err := s.UFS.PutFile(ctx, d, content)
	if !s.lost.Swap(true) {
		return ufs.Info{}, syscall.ETIMEDOUT
	}
	return info, err
}

// A closed log has put a file, and its leader or the answer was lost. The file is written again at once.
func TestReplaceWhatAClosedLogHasPlaced(t *testing.T) {
	for _, lost := range []string{"leader", "answer"} {
		synctest.Test(t, func(t *testing.T) {
			store := &mute{UFS: mem.New()}
			s := newStand(t, store)
			s.older.Store(true)
			synctest.Wait() // for the first look, which has nothing to do
			s.publish("/f", "one", false)
			if lost == "leader" {
				_, _ = store.PutFile(s.ctx, ufs.Draft{Name: "f", Size: 3}, []byte("one"))
			} else {
				time.Sleep(s.Every + s.Every/10)
			}
			if !s.has("f") {
				t.Fatal("the first version has not landed")
			}
			s.publish("/f", "second", false)
			time.Sleep(time.Minute)
			if info, err := store.Stat(s.ctx, "f"); err != nil || info.Size != 6 {
				t.Errorf("the %s was lost: the store has %d bytes of the file; %v", lost, info.Size, err)
			}
		})
	}
}

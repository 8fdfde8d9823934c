package sessions

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"

	"google.golang.org/protobuf/proto"
)

type leader struct{ deposed error }

func (l leader) Confirm(context.Context) error               { return l.deposed }
func (leader) RecordSessions(context.Context, []uint64) bool { return true }

func newTable(inherited ...uint64) *Table {
	return New(leader{}, inherited, slog.New(slog.DiscardHandler))
}

func file(number int64, path string) metastore.File {
	return metastore.File{Inode: metastore.Inode{ID: number}, Path: path}
}

// mount is the other end of a stream.
type mount struct {
	ctx     context.Context
	reports chan *clusterpb.SessionReport
	notices chan *clusterpb.SessionNotice
}

func (m mount) Recv() (*clusterpb.SessionReport, error) {
	select {
	case r := <-m.reports:
		return r, nil
	case <-m.ctx.Done():
		return nil, m.ctx.Err()
	}
}

func (m mount) Send(n *clusterpb.SessionNotice) error {
	m.notices <- n
	return nil
}

// connect gives session 1 a stream, which has asked for a lease.
func connect(t *testing.T, table *Table, open ...int64) mount {
	m := mount{t.Context(), make(chan *clusterpb.SessionReport, 1), make(chan *clusterpb.SessionNotice, 16)}
	m.reports <- &clusterpb.SessionReport{Session: 1, Opened: open, Renewal: 1, Subscribe: entriesOf("/")}
	go table.Serve(t.Context(), "mount", m)
	synctest.Wait()
	return m
}

func TestSilentMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := newTable()
		go table.Run(t.Context())
		connect(t, table, 7)
		began := time.Now()
		for range 2 {
			if table.Poll(t.Context(), "", file(7, "/f")); time.Since(began) != wire.SessionLease {
				t.Errorf("changes have waited for %v in all", time.Since(began))
			}
		}
		if use := table.UseOf(7); use != Open {
			t.Errorf("after the lease its file is %v", use)
		}
		if time.Sleep(openFor); table.UseOf(7) != Unused {
			t.Error("its file stays open for ever")
		}
	})
}

// A file that is opened just before its removal comes with the acknowledgement.
func TestDeleteLearnsOfOpenFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := newTable()
		m, began := connect(t, table), time.Now()
		go func() {
			n := <-m.notices
			for len(n.Doomed) == 0 {
				n = <-m.notices
			}
			m.reports <- &clusterpb.SessionReport{Acknowledged: n.Sequence, Opened: n.Doomed}
		}()
		lift := table.BeginDelete(t.Context(), "", file(7, "/f"))
		if use := table.UseOf(7); use != Open || time.Since(began) != 0 {
			t.Errorf("the file is %v, after %v", use, time.Since(began))
		}
		if lift(); len((<-m.notices).Doomed) > 0 {
			t.Error("the file cannot be opened again")
		}
	})
}

func TestNewLeaderAwaitsMounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := newTable(1)
		began := time.Now()
		if table.Poll(t.Context(), "", file(7, "/f")); time.Since(began) != wire.SessionLease || table.UseOf(8) == Unused {
			t.Errorf("it has waited %v for the lease of the leader before, and a file is %v", time.Since(began), table.UseOf(8))
		}
		if connect(t, table, 7); table.UseOf(7) != Open || table.UseOf(8) != Unused {
			t.Errorf("the files are %v and %v", table.UseOf(7), table.UseOf(8))
		}
	})
}

func TestOnlyALeaderGrantsLeases(t *testing.T) {
	for _, deposed := range []error{nil, errors.New("another master leads")} {
		synctest.Test(t, func(t *testing.T) {
			m, granted := connect(t, New(leader{deposed}, nil, slog.Default())), false
			for len(m.notices) > 0 {
				granted = (<-m.notices).LeaseMs > 0 || granted
			}
			if granted != (deposed == nil) {
				t.Errorf("deposed: %v, granted: %v", deposed, granted)
			}
		})
	}
}

// declare connects a writable mount that declares its interest, and takes its first notices.
func declare(t *testing.T, table *Table, id uint64, dir string) mount {
	m := mount{t.Context(), make(chan *clusterpb.SessionReport, 1), make(chan *clusterpb.SessionNotice, 16)}
	m.reports <- &clusterpb.SessionReport{Session: id, Holds: true, Subscribe: entriesOf(dir)}
	go table.Serve(t.Context(), dir, m)
	m.received()
	return m
}

func entriesOf(dir string) []*clusterpb.Subscription {
	return []*clusterpb.Subscription{{Directory: []byte(dir), Scope: clusterpb.Subscription_ENTRIES}}
}

// received merges the notices that have come.
func (m mount) received() *clusterpb.SessionNotice {
	synctest.Wait()
	all := &clusterpb.SessionNotice{}
	for len(m.notices) > 0 {
		proto.Merge(all, <-m.notices)
	}
	return all
}

func (m mount) request(r *clusterpb.SessionReport) *clusterpb.SessionNotice {
	r.Request = 1
	m.reports <- r
	return m.received()
}

func TestLateComersLearnWhatIsUnderWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := newTable()
		m := declare(t, table, 1, "/other")
		_, endPatch := table.BeginPatch(t.Context(), "writer", "/d/f", &clusterpb.Demand{File: 7, Writes: []int64{0, 1}})
		endDelete := table.BeginDelete(t.Context(), "", file(8, "/d/g"))
		table.Push(Change{Changed: []string{"/d/new"}})
		if n := m.received(); proto.Size(n) > 0 {
			t.Errorf("a mount of another directory gets %v", n)
		}
		n := m.request(&clusterpb.SessionReport{Subscribe: entriesOf("/d"), Since: new(uint64(0)), Writing: []int64{7}})
		if len(n.UnderWay) != 1 || len(n.Doomed) != 1 || !n.Confirmed[0].Missed {
			t.Errorf("it subscribes and registers, and gets %v", n)
		}
		endPatch()
		endDelete()
		m.received()
		n = m.request(&clusterpb.SessionReport{Subscribe: entriesOf("/d"), Since: &n.NameChanges, Writing: []int64{7}})
		if len(n.UnderWay)+len(n.Doomed) > 0 || n.Confirmed[0].Missed {
			t.Errorf("afterwards it gets %v", n)
		}
	})
}

func TestSubscriptionsFollowMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := newTable()
		m := declare(t, table, 1, "/a/x/y")
		expect := func(when, p string, want bool) {
			table.Push(Change{Paths: []string{p}, Changed: []string{p}, InPlace: true})
			if got := len(m.received().Paths) > 0; got != want {
				t.Errorf("%s, %s is pushed: %t", when, p, got)
			}
		}
		expect("before", "/b/y/f", false)
		first, second := table.Move("/a/x", "/b"), table.Move("/b/y", "/c")
		expect("during two moves", "/c/f", true)
		second()
		first()
		expect("after them", "/c/f", true)
		expect("after them", "/d/f", false)
		defer table.Move("/e/f", "/e")()
		expect("while a move has no end of aliases", "/e/g", true)
	})
}

func TestDirectoryKeepsItsMeaningInAJoinedPush(t *testing.T) {
	if got := appendPaths([]string{"/a/b/f", "/a/b"}, []string{"/a", "/"}); !slices.Equal(got, []string{"/a/b/f", "/a/b", "/a", "/a", "/"}) {
		t.Errorf("got %q", got)
	}
}

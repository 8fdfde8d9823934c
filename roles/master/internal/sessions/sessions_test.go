package sessions

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/wire/clusterpb"
)

type leader struct{ deposed error }

func (l leader) Confirm(context.Context) error       { return l.deposed }
func (leader) Record(context.Context, []uint64) bool { return true }
func (leader) Retains() bool                         { return true }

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
	m.reports <- &clusterpb.SessionReport{Session: 1, Opened: open, Renewal: 1}
	go table.Serve(t.Context(), "mount", m)
	synctest.Wait()
	return m
}

func TestSilentMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := New(leader{}, nil)
		go table.Run(t.Context())
		connect(t, table, 7)
		began := time.Now()
		for range 2 {
			if table.Poll(t.Context()); time.Since(began) != Lease {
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

// A file that is opened just before it is doomed comes with the acknowledgement.
func TestDoomHearsOfOpenFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := New(leader{}, nil)
		m, began := connect(t, table), time.Now()
		go func() {
			n := <-m.notices
			for len(n.Doomed) == 0 {
				n = <-m.notices
			}
			m.reports <- &clusterpb.SessionReport{Acknowledged: n.Sequence, Opened: n.Doomed}
		}()
		lift := table.Doom(t.Context(), "", 7)
		if use := table.UseOf(7); use != Open || time.Since(began) != 0 {
			t.Errorf("the file is %v, after %v", use, time.Since(began))
		}
		if lift(); len((<-m.notices).Doomed) > 0 {
			t.Error("the file stays doomed")
		}
	})
}

func TestNewLeaderAwaitsMounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := New(leader{}, []uint64{1})
		began := time.Now()
		if table.Poll(t.Context()); time.Since(began) != Lease || table.UseOf(8) == Unused {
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
			m, granted := connect(t, New(leader{deposed}, nil)), false
			for len(m.notices) > 0 {
				granted = (<-m.notices).LeaseMs > 0 || granted
			}
			if granted != (deposed == nil) {
				t.Errorf("deposed: %v, granted: %v", deposed, granted)
			}
		})
	}
}

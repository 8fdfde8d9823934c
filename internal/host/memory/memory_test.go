package memory

import (
	"context"
	"io/fs"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

func TestDivide(t *testing.T) {
	for group, want := range map[Group]Shares{
		{Mounts: 1}:                         {Mount: 700 * mib},
		{Masters: 1, Workers: 1, Mounts: 1}: {Master: 100 * mib, Worker: 300 * mib, Mount: 300 * mib},
		{Masters: 3, Workers: 2, Proxies: 1, Tiers: 200 * mib}: {Master: 50 * mib, Worker: 150 * mib, Proxy: 50 * mib},
		{Workers: 1, Tiers: 600 * mib}:                         {Worker: 100 * mib},
		{Workers: 1, Tiers: 690 * mib}:                         {Worker: 350 * mib, Overcommitted: true},
		{Workers: 1, Tiers: 9000 * mib}:                        {Worker: 350 * mib, Overcommitted: true},
	} {
		if got := Divide(700*mib, group); got != want {
			t.Errorf("%+v: got %+v, want %+v", group, got, want)
		}
	}
}

func TestConsumersFitTheirShare(t *testing.T) {
	for s := Share(32 * mib); s < 1<<42; s += s / 7 {
		if m := s.Mount(); m.Cache+2*m.Requests*m.Request > s.Heap() || s.Heap()+m.Cache/8 >= int64(s) {
			t.Errorf("a mount with %d: %+v", s, m)
		}
		if w := s.Worker(); w.Index+w.Fetches+w.Frames+w.Uploads+w.ReadAhead > s.Heap() || s.Heap()+w.Direct >= int64(s) || 16*w.Range > w.Fetches {
			t.Errorf("a worker with %d: %+v", s, w)
		}
	}
}

// The manual names these shares.
func TestAmpleSharesShrinkNothing(t *testing.T) {
	if m := Share(1740 * mib).Mount(); m != (Mount{Cache: 256 * mib, Request: mib, Requests: 522}) {
		t.Errorf("%+v", m)
	}
	if m := Share(3500 * mib).Mount(); m.Requests != 1024 {
		t.Errorf("%+v", m)
	}
	if w := Share(1200 * mib).Worker(); w.Range != 8*mib || w.Direct != 32*mib {
		t.Errorf("%+v", w)
	}
	if w := Share(2300 * mib).Worker(); w.Fetches != 512*mib || w.Frames != 256*mib || w.Window != 16*mib {
		t.Errorf("%+v", w)
	}
}

func TestLimit(t *testing.T) {
	for _, c := range []struct {
		cgroup       uint64
		want         int64
		err, wantErr error
	}{{5, 5, nil, nil}, {50, 10, nil, nil}, {0, 10, memlimit.ErrNoLimit, nil}, {0, 10, memlimit.ErrNoCgroup, nil}, {0, 10, fs.ErrPermission, fs.ErrPermission}} {
		if got, err := limitOf(10, func() (uint64, error) { return c.cgroup, c.err }); got != c.want || err != c.wantErr {
			t.Errorf("%+v: got %d, %v", c, got, err)
		}
	}
}

func TestGoLimitWins(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(300 * mib))
	t.Setenv("GOMEMLIMIT", "300MiB")
	if SetHeap(100 * mib); debug.SetMemoryLimit(-1) != 300*mib {
		t.Error("the soft limit was changed")
	}
	if large, small := Share(8000*mib).WithinGoLimit(2), Share(64*mib).WithinGoLimit(2); large.Heap() != 150*mib || small != 64*mib {
		t.Errorf("shares of %d and %d", large, small)
	}
}

func TestOversizedConsumerRunsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(10)
		release, err := p.Acquire(t.Context(), 100)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if _, err := p.Acquire(ctx, 1); err != context.DeadlineExceeded {
			t.Fatalf("beside it: %v", err)
		}
		release()
		if _, err := p.Acquire(t.Context(), 10); err != nil {
			t.Fatalf("after it: %v", err)
		}
	})
}

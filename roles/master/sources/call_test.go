package sources

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/metastore"
	"goosefs/test/mem"
	"goosefs/test/ufstest"
	"goosefs/ufs"
)

func TestLongListingsStarveNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		src := mustSource(t, sourcesOver(map[string]ufs.UFS{"u": mem.New()}), metastore.Mount{ID: 1, UFS: "u"})
		ctx, stop := context.WithCancel(t.Context())
		var running atomic.Int64
		list := func(n int) {
			for range n {
				go src.CallFor(ctx, time.Hour, func(ctx context.Context, _ ufs.UFS) error {
					running.Add(1)
					<-ctx.Done()
					return ctx.Err()
				})
			}
			time.Sleep(time.Minute)
		}
		list(2 * cap(src.slots))
		if err := src.CallFor(ctx, time.Second, statRoot); err != nil {
			t.Errorf("a short listing: %v", err)
		}
		list(20 * cap(src.slots))
		if err := src.Call(ctx, statRoot); err != nil || running.Load() != int64((1+longPerShort)*cap(src.slots)) {
			t.Errorf("a lookup beside %d listings: %v", running.Load(), err)
		}
		stop()
		synctest.Wait()
		if taken := len(src.listings.short) + len(src.listings.long); taken > 0 {
			t.Errorf("%d slots stay taken", taken)
		}
	})
}

const testOutageWait = 10 * time.Second

// patientSource returns a source with an outage wait, and a lookup in it that waits if it is needed.
func patientSource(t *testing.T) (store *ufstest.FaultyUFS, lookUp func(ctx context.Context, needed bool) error) {
	store = ufstest.Faulty(mem.New())
	s := sourcesOver(map[string]ufs.UFS{"u": store})
	s.wait = testOutageWait
	src := mustSource(t, s, metastore.Mount{ID: 1, UFS: "u"})
	return store, func(ctx context.Context, needed bool) error {
		return s.Await(ctx, src.mount, !needed, func(ctx context.Context) error { return src.Call(ctx, statRoot) })
	}
}

func TestLookupsWaitOutShortOutages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, lookUp := patientSource(t)
		for _, lasts := range []time.Duration{time.Millisecond, 4 * time.Second, testOutageWait - time.Second} {
			store.SetPlan(ufstest.Fault{Err: downSource("u")})
			time.AfterFunc(lasts, func() { store.SetPlan() })
			if err := lookUp(t.Context(), true); err != nil {
				t.Errorf("an outage of %s: %v", lasts, err)
			}
		}
	})
}

// The clock is simulated, so it shows exactly who has waited.
func TestLookupsDoNotWaitInVain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, lookUp := patientSource(t)
		store.SetPlan(ufstest.Fault{Err: downSource("u")})
		want := func(ctx context.Context, what string, needed, waits bool) {
			t.Helper()
			began := time.Now()
			if err := lookUp(ctx, needed); !errors.Is(err, syscall.EIO) || !OutOfReach(err) || waits != (time.Since(began) > 2*time.Second) {
				t.Errorf("%s: %v after %s", what, err, time.Since(began))
			}
		}
		want(t.Context(), "one that can do with what is known", false, false)
		want(t.Context(), "the first of a long outage", true, true)
		want(t.Context(), "the next", true, false)
		time.Sleep(time.Hour)
		want(t.Context(), "one after a long time without calls", true, true)
	})
}

func TestRefusedKeysAreNoOutage(t *testing.T) {
	for _, expired := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			store, lookUp := patientSource(t)
			store.SetPlan(ufstest.Fault{Err: &fs.PathError{Op: "stat", Path: "u", Err: &ufs.Reason{Errno: syscall.EACCES, Source: true, Temporary: expired}}})
			for i := range 10 {
				began := time.Now()
				if err := lookUp(t.Context(), true); metastore.ErrnoOf(err) != syscall.EACCES || time.Since(began) > 2*time.Second || expired && !OutOfReach(err) {
					t.Errorf("expired: %v, call %d: %v after %s", expired, i, err, time.Since(began))
				}
			}
		})
	}
}

func TestListingOfAPlainSourceBeginsAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := ufstest.Faulty(mem.New(), ufstest.Fault{Err: downSource("u")})
		s := sourcesOver(map[string]ufs.UFS{"u": store})
		s.wait = testOutageWait
		src := mustSource(t, s, metastore.Mount{ID: 1, UFS: "u"})
		time.AfterFunc(testOutageWait/2, func() { store.SetPlan() })
		if err := s.Await(t.Context(), src.mount, false, func(ctx context.Context) error { return src.CallFor(ctx, time.Hour, statRoot) }); err != nil {
			t.Error(err)
		}
	})
}

func TestKnownNamesStayFastInAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, lookUp := patientSource(t)
		store.SetPlan(ufstest.Fault{Err: downSource("http://sick/SECRET")})
		began := time.Now()
		for range 1000 {
			if err := lookUp(t.Context(), false); !OutOfReach(err) || strings.Contains(err.Error(), "SECRET") {
				t.Fatal(err)
			}
		}
		if time.Since(began) > 2*time.Second || store.Calls("stat") > 10 {
			t.Errorf("%v and %d calls", time.Since(began), store.Calls("stat"))
		}
		store.SetPlan()
		if time.Sleep(optionalOutage); lookUp(t.Context(), false) != nil {
			t.Error("the end of the outage is not noticed")
		}
	})
}

package link_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/test/linktest"
	"goosefs/ufs/link"
)

// rig is a link on a model line without faults: 10 Gbit/s, 100 ms, and 20 MB/s a connection.
type rig struct {
	*linktest.Client
	t       *testing.T
	ctx     context.Context
	line    *linktest.Line
	done    atomic.Int64
	callers sync.WaitGroup
}

func simulate(t *testing.T, limits link.Limits, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(link.WithPatience(t.Context(), link.Patience{Deadline: time.Minute}))
		r := &rig{t: t, ctx: ctx, line: &linktest.Line{Store: &linktest.Store{}, Rate: 10_000 * mbit, Speed: 20e6, Delay: 100 * ms}}
		r.Client = linktest.NewClient(r.line, link.Options{Limits: limits})
		defer r.callers.Wait()
		defer stop()
		test(t, r)
	})
}

// saturate keeps as many calls waiting as a window can hold.
func (r *rig) saturate(p link.Priority, call func(context.Context) error) {
	for range link.MaxRequests {
		r.callers.Go(func() {
			for r.ctx.Err() == nil {
				if err := call(link.WithPriority(r.ctx, p)); err != nil && r.ctx.Err() == nil {
					r.t.Error(err)
					return
				}
			}
		})
	}
}

func (r *rig) reads(size int64) func(context.Context) error {
	return func(ctx context.Context) error { return read(ctx, r.Client, "f", size, &r.done) }
}

// rate returns the bytes a second that are done from now on.
func (r *rig) rate(over time.Duration) float64 {
	before := r.done.Load()
	time.Sleep(over)
	return float64(r.done.Load()-before) / over.Seconds()
}

func (r *rig) timed(call func(context.Context) error) (time.Duration, error) {
	began := time.Now()
	err := call(r.ctx)
	return time.Since(began), err
}

func TestWindowOpensInAFewRoundTrips(t *testing.T) {
	for _, size := range []int64{100 * kib, 2 * mib, 8 * mib} {
		simulate(t, link.Limits{}, func(t *testing.T, r *rig) {
			r.line.Delay, r.line.Speed = 200*ms, 100e6
			r.saturate(link.Readahead, r.reads(size))
			time.Sleep(4 * r.line.Delay)
			if got := r.rate(time.Second); got < 0.8*min(r.line.Rate, link.MaxRequests*float64(size)/0.2) {
				t.Errorf("requests of %d bytes: %.0f MB/s after four round trips", size, got/1e6)
			}
		})
	}
}

func TestWindowOfUploads(t *testing.T) {
	for _, c := range []struct {
		mbits float64
		size  int64
		most  int
	}{{20, 2 * mib, 12}, {20, 100 * kib, 120}, {2000, 8 * mib, 150}} {
		simulate(t, link.Limits{}, func(t *testing.T, r *rig) {
			r.line.Rate, r.line.Store.Faults = c.mbits*mbit, 0.01
			r.saturate(link.Bulk, func(ctx context.Context) error {
				defer r.done.Add(c.size)
				return r.Put(ctx, "f", c.size)
			})
			time.Sleep(3 * time.Second)
			if got, most := r.rate(40*time.Second), r.line.Store.Counts().Most; got < 0.8*r.line.Rate || most > c.most {
				t.Errorf("%v: %.0f %% of the line, by %d requests at once", c, 100*got/r.line.Rate, most)
			}
		})
	}
}

// Only its answer shows how fast an upload was, so each step of the window takes a whole request.
func TestUploadsFillAWideLineInTwoSteps(t *testing.T) {
	simulate(t, link.Limits{}, func(t *testing.T, r *rig) {
		r.line.Rate = 8000 * mbit
		put := func(ctx context.Context) error { return r.Put(ctx, "f", 8*mib) }
		r.saturate(link.Bulk, put)
		time.Sleep(time.Second)
		if most := r.line.Store.Counts().Most; most < 20 {
			t.Errorf("%d requests at once", most)
		}
	})
}

// What was measured does not outlast a change of the line.
func TestWindowFollowsTheLine(t *testing.T) {
	for name, next := range map[string]*linktest.Line{
		"thinner":            {Rate: 200 * mbit, Speed: 20e6, Delay: 100 * ms},
		"slower connections": {Rate: 400 * mbit, Speed: 1e6, Delay: 100 * ms},
		"farther":            {Rate: 200 * mbit, Speed: 20e6, Delay: 3000 * ms},
	} {
		simulate(t, link.Limits{}, func(t *testing.T, r *rig) {
			var line atomic.Pointer[linktest.Line]
			r.line.Rate, next.Store = 2000*mbit, r.line.Store
			line.Store(r.line)
			r.Base = roundTripper(func(req *http.Request) (*http.Response, error) { return line.Load().RoundTrip(req) })
			var calls atomic.Int64 // equal requests on a perfectly fair line would all end together, and then all wait for their answers
			r.saturate(link.Readahead, func(ctx context.Context) error { return r.reads((1 + calls.Add(1)%7) * mib)(ctx) })
			time.Sleep(3 * time.Second)
			line.Store(next)
			time.Sleep(time.Minute)
			needed := next.Rate * (1 + next.Delay.Seconds() + 4*mib/next.Speed) / (4 * mib)
			if got, running := r.rate(20*time.Second), next.Store.Counts().Running; got < 0.8*next.Rate || float64(running) > 3*needed {
				t.Errorf("%s: %.0f %% of the line, by %d requests", name, 100*got/next.Rate, running)
			}
		})
	}
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestTimeRestoresTheWindow(t *testing.T) {
	for throttled, pause := range map[time.Duration]time.Duration{ms: 0, 3 * time.Second: 8 * time.Second} {
		simulate(t, link.Limits{}, func(t *testing.T, r *rig) {
			r.line.Store.Set(linktest.Unavailable)
			time.AfterFunc(throttled, func() { r.line.Store.Set(linktest.Up) })
			if err := r.reads(1)(r.ctx); err != nil {
				t.Fatal(err)
			}
			time.Sleep(pause)
			r.saturate(link.Readahead, r.reads(2*mib))
			if time.Sleep(time.Second); r.rate(time.Second) < 0.8*r.line.Rate {
				t.Errorf("%v after refusals for %v, readahead is still slow", pause, throttled)
			}
		})
	}
}

func TestExplicitLimitsBind(t *testing.T) {
	const size = 100 * kib
	for limits, want := range map[link.Limits]float64{{Requests: 20}: 20 * size, {Bandwidth: 5e6}: 5e6, {Connections: 4}: 4 * size / 0.105} {
		simulate(t, limits, func(t *testing.T, r *rig) {
			r.saturate(link.Bulk, r.reads(size))
			if got := r.rate(20 * time.Second); got < 0.9*want || got > 1.02*want {
				t.Errorf("%+v: %.0f bytes a second, want %.0f", limits, got, want)
			}
			if took, err := r.timed(r.reads(size)); took > 1500*ms || err != nil {
				t.Errorf("%+v: a program waited %v behind a job, %v", limits, took, err)
			}
		})
	}
}

func TestCallerLeavesTheQueue(t *testing.T) {
	simulate(t, link.Limits{Requests: 0.1}, func(t *testing.T, r *rig) {
		ctx, cancel := context.WithTimeout(r.ctx, time.Second)
		defer cancel()
		first, second := r.reads(1)(ctx), r.reads(1)(ctx)
		if first != nil || !errors.Is(second, link.ErrTurn) || !errors.Is(second, context.DeadlineExceeded) || r.Link.Status().Err != nil {
			t.Errorf("%v, then %v", first, second)
		}
	})
}

// A caller may hold answers open while it waits for another.
func TestUnreadAnswersLeaveTheWindow(t *testing.T) {
	simulate(t, link.Limits{}, func(t *testing.T, r *rig) {
		ctx, cancel := context.WithTimeout(r.ctx, time.Minute)
		defer cancel()
		for i := range 8 {
			body, err := r.Open(ctx, fmt.Sprint(i), 0, 1<<30)
			if err != nil {
				t.Fatal(err)
			}
			defer body.Close()
		}
	})
}

func TestPromotedTicketGoesFirst(t *testing.T) {
	simulate(t, link.Limits{Requests: 10}, func(t *testing.T, r *rig) {
		ticket := r.Link.Reserve(link.Prefetch, 1, nil)
		ticket.Release()
		r.saturate(link.Readahead, r.reads(1))
		time.AfterFunc(5*time.Second, func() { ticket.Promote(link.Demand) })
		began := time.Now()
		if err := r.reads(1)(ticket.Context(r.ctx)); err != nil || time.Since(began).Round(time.Second) != 5*time.Second {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

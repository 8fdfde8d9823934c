package linktest

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"goosefs/ufs/link"
)

// SmallRead is the bytes of a read that must not wait behind other work.
const SmallRead = 128 << 10

const (
	outageLasts = 30 * time.Second
	settle      = 5 * time.Second // after the start and after the outage, before throughput is measured
)

// Trial runs steady work and small reads against a store, before and after an outage. It must run in a synctest bubble.
type Trial struct {
	Line    *Line // one of those to the store, which are all alike
	Outage  Outage
	Allowed float64       // bytes a second that lines, store and memory allow
	Measure time.Duration // on each side of the outage

	Work  []func(ctx context.Context, done *atomic.Int64) error // each is called again and again, and counts its bytes
	Small func(ctx context.Context, i int) error                // reads [SmallRead] bytes of the object with a number
}

// Run fails the test if a caller gets an error, if the work gets less than 80 % of what is allowed, or if a small read takes 2 s longer
// than on an idle line.
func (tr Trial) Run(t *testing.T) {
	ctx, stop := context.WithCancel(link.WithPatience(t.Context(), link.Patience{Deadline: time.Minute}))
	var (
		done    atomic.Int64
		callers sync.WaitGroup
	)
	defer callers.Wait()
	defer stop()
	for _, work := range tr.Work {
		callers.Go(func() {
			for ctx.Err() == nil {
				if err := work(ctx, &done); err != nil && ctx.Err() == nil {
					t.Errorf("steady work: %v", err)
					return
				}
			}
		})
	}
	for phase, name := range []string{"before", "after"} {
		if phase > 0 {
			tr.Line.Store.Set(tr.Outage)
			time.Sleep(outageLasts)
			tr.Line.Store.Set(Up)
		}
		slowest := tr.readSmall(ctx, t, 1<<30+2000*phase, settle)
		began, before, seen := time.Now(), done.Load(), tr.Line.Store.Counts()
		slowest = max(slowest, tr.readSmall(ctx, t, 1<<30+2000*phase+1000, tr.Measure))
		share, now := float64(done.Load()-before)/time.Since(began).Seconds()/tr.Allowed, tr.Line.Store.Counts()
		report := t.Logf
		if share < 0.8 || slowest > 2*time.Second {
			report = t.Errorf
		}
		report("%s the outage: %.0f %% of what is allowed; a small read waited %v more; %d of %d requests were throttled, at most %d ran",
			name, 100*share, slowest.Round(time.Millisecond), now.Throttled-seen.Throttled, now.All-seen.All, now.Most)
	}
}

// readSmall makes small reads for a time, and returns the longest that one took beyond its time on an idle line.
func (tr Trial) readSmall(ctx context.Context, t *testing.T, first int, lasts time.Duration) (slowest time.Duration) {
	for i, end := first, time.Now().Add(lasts); time.Now().Before(end); i++ {
		time.Sleep(time.Second / 2)
		began, idle := time.Now(), make(chan time.Duration)
		go func() { idle <- tr.readIdle(ctx, i) }()
		if err := tr.Small(ctx, i); err != nil {
			t.Errorf("a small read: %v", err)
		}
		slowest = max(slowest, time.Since(began)-<-idle)
	}
	return slowest
}

// readIdle returns how long a small read takes that has line and store to itself, and meets the same faults.
func (tr Trial) readIdle(ctx context.Context, object int) (took time.Duration) {
	store := &Store{Seed: tr.Line.Store.Seed, Faults: tr.Line.Store.Faults}
	client := NewClient(&Line{Store: store, Rate: tr.Line.Rate, Speed: tr.Line.Speed, Delay: tr.Line.Delay}, link.Options{})
	for _, name := range []string{"first", fmt.Sprint(object)} {
		began := time.Now()
		if r, err := client.Open(ctx, name, 0, SmallRead); err == nil {
			io.Copy(io.Discard, r) // an error makes the time shorter, and the test stricter
			r.Close()
		}
		took = time.Since(began)
	}
	return took
}

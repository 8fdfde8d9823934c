package link_test

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"goosefs/test/linktest"
	"goosefs/ufs"
	"goosefs/ufs/link"
)

// However many wait, and however often they ask again, an outage costs one deadline and few requests.
func TestLongOutage(t *testing.T) {
	for _, outage := range []linktest.Outage{linktest.Refusing, linktest.Silent, linktest.Unavailable} {
		for _, callers := range []int{1, 100} {
			simulate(t, link.Limits{}, func(t *testing.T, r *rig) {
				if err := r.reads(1)(r.ctx); err != nil {
					t.Fatal(err)
				}
				r.line.Store.Set(outage)
				for range callers {
					r.callers.Go(func() {
						if took, err := r.timed(r.reads(kib)); err == nil || took < time.Minute || took > 63*time.Second {
							t.Errorf("outage %d: %v after %v", outage, err, took)
						}
						if took, err := r.timed(r.reads(kib)); err == nil || took > 21*time.Second {
							t.Errorf("outage %d, asked again: %v after %v", outage, err, took)
						}
					})
				}
				if r.callers.Wait(); r.line.Store.Counts().All > 140+6*callers {
					t.Errorf("outage %d: %d callers made %d requests", outage, callers, r.line.Store.Counts().All)
				}
				r.line.Store.Set(linktest.Up)
				if took, err := r.timed(r.reads(kib)); err != nil || took > time.Second {
					t.Errorf("after outage %d: %v after %v", outage, err, took)
				}
			})
		}
	}
}

func TestWhatIsRepeated(t *testing.T) {
	for name, c := range map[string]struct {
		reason   ufs.Reason
		deadline time.Duration
		lasts    time.Duration // to within two seconds
	}{
		"missing":             {ufs.Reason{Errno: syscall.ENOENT}, time.Minute, 0},
		"denied":              {ufs.Reason{Errno: syscall.EACCES, Source: true}, time.Minute, 0},
		"expired credentials": {ufs.Reason{Errno: syscall.EACCES, Source: true, Temporary: true}, time.Minute, 0},
		"a first mount":       {ufs.Reason{Errno: syscall.EIO, Temporary: true}, 0, 0},
		"another deadline":    {ufs.Reason{Errno: syscall.EIO, Temporary: true}, time.Hour, time.Hour},
		"a window of the hub": {ufs.Reason{Errno: syscall.EAGAIN, Temporary: true, RetryAfter: 5 * time.Minute}, time.Minute, 10 * time.Minute},
		"a day":               {ufs.Reason{Errno: syscall.EAGAIN, Temporary: true, RetryAfter: 24 * time.Hour}, time.Minute, 0},
	} {
		simulate(t, link.Limits{}, func(t *testing.T, r *rig) {
			r.ctx = link.WithPatience(r.ctx, link.Patience{Deadline: c.deadline})
			attempts := 0
			took, err := r.timed(func(ctx context.Context) error {
				return link.New(link.Options{}).Do(ctx, func(ctx context.Context) error { // which must not multiply the attempts
					return r.Link.Do(ctx, func(context.Context) error { attempts++; return &c.reason })
				})
			})
			if err != &c.reason || (took-c.lasts).Abs() > 2*time.Second || (attempts > 1) != (c.reason.Temporary && name != "a day") || attempts > 10+2*int(took.Seconds()) {
				t.Errorf("%s: %v after %v and %d attempts", name, err, took, attempts)
			}
		})
	}
}

// Each byte is progress, so a read outlasts any number of deadlines. A weak version cannot be continued.
func TestReadResumesAtItsByte(t *testing.T) {
	const text = "no byte is fetched twice"
	for _, weak := range []bool{false, true} {
		simulate(t, link.Limits{}, func(t *testing.T, r *rig) {
			body, err := r.Link.Resume(r.ctx, link.Range{N: int64(len(text)), Weak: weak, Open: func(_ context.Context, off, n int64) (*ufs.Exact, error) {
				time.Sleep(20 * time.Second)
				return &ufs.Exact{Length: n, Body: io.NopCloser(io.MultiReader(strings.NewReader(text[off:off+1]), iotest.ErrReader(syscall.ECONNRESET)))}, nil
			}})
			if err != nil {
				t.Fatal(err)
			}
			defer body.Close()
			if got, err := io.ReadAll(body); weak != (err != nil) || !weak && string(got) != text {
				t.Errorf("weak %v: %q, %v", weak, got, err)
			}
		})
	}
}

func TestSourceThatBecomesSlowIsHeard(t *testing.T) {
	simulate(t, link.Limits{}, func(t *testing.T, r *rig) {
		for _, r.line.Delay = range []time.Duration{ms, 15 * time.Second} {
			if err := r.reads(kib)(r.ctx); err != nil {
				t.Fatal(err)
			}
		}
		if took, err := r.timed(r.reads(kib)); err != nil || took > 16*time.Second {
			t.Errorf("the next read: %v after %v", err, took)
		}
	})
}

func TestBrokenObjectDelaysNoOther(t *testing.T) {
	simulate(t, link.Limits{}, func(t *testing.T, r *rig) {
		r.Base = roundTripper(func(req *http.Request) (*http.Response, error) {
			if req.URL.Path == "SECRET" {
				return nil, &fs.PathError{Op: "open", Path: "SECRET", Err: syscall.ECONNRESET}
			}
			return r.line.RoundTrip(req)
		})
		for range 50 {
			r.callers.Go(func() {
				err := read(r.ctx, r.Client, "SECRET", 1, &r.done)
				if !errors.Is(err, syscall.ECONNRESET) || strings.Contains(err.Error(), "keeps failing") && strings.Contains(err.Error(), "SECRET") {
					t.Error(err)
				}
			})
		}
		time.Sleep(10 * time.Second)
		if took, err := r.timed(r.reads(1)); err != nil || took > 110*ms {
			t.Errorf("%v after %v", err, took)
		}
		r.callers.Wait()
	})
}

// A leader may lose its office while its change waits for a place.
func TestGuardRunsAfterTheWait(t *testing.T) {
	simulate(t, link.Limits{Requests: 0.1}, func(t *testing.T, r *rig) {
		ctx, cancel := context.WithCancel(r.ctx)
		defer cancel()
		began := time.Now()
		ctx = ufs.WithGuard(ctx, func() {
			if time.Since(began) > 5*time.Second {
				cancel()
			}
		})
		if first, second := r.Put(ctx, "f", 1), r.Put(ctx, "g", 1); first != nil || second == nil || r.line.Store.Counts().All != 1 {
			t.Errorf("%v, then %v", first, second)
		}
	})
}

func TestBriefCallReportsAChangeThatHung(t *testing.T) {
	for delay, want := range map[time.Duration]int{ms: 4, 15 * time.Second: 1} {
		simulate(t, link.Limits{}, func(t *testing.T, r *rig) {
			r.line.Delay = delay
			r.line.Store.Set(linktest.Refusing)
			if err := r.Put(link.WithPatience(r.ctx, link.Patience{Deadline: time.Minute, BriefChanges: true}), "f", 1); err == nil || r.line.Store.Counts().All != want {
				t.Errorf("failures after %v: %d requests, %v", delay, r.line.Store.Counts().All, err)
			}
		})
	}
}

func TestPauseOfTheSourceRepeatsNothing(t *testing.T) {
	simulate(t, link.Limits{}, func(t *testing.T, r *rig) {
		if err := r.reads(kib)(r.ctx); err != nil {
			t.Fatal(err)
		}
		r.line.Delay = 4 * time.Second
		for range 100 {
			r.callers.Go(func() { r.reads(kib)(r.ctx) })
		}
		if r.callers.Wait(); r.line.Store.Counts().All != 101 || r.done.Load() != 101*kib {
			t.Errorf("%d requests brought %d bytes", r.line.Store.Counts().All, r.done.Load())
		}
	})
}

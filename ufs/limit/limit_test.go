package limit

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/ufs"
)

// TestLimit loads 300 objects, 16 at once, from a source that allows 20 requests a second and 6 at once: it takes about as
// long as the source makes it take, and few requests are in vain.
func TestLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Limiter
		begin := time.Now()
		tokens, last := 6.0, begin
		serve := func() bool {
			now := time.Now()
			tokens = min(6, tokens+now.Sub(last).Seconds()*20)
			last = now
			if tokens < 1 {
				return false
			}
			tokens--
			return true
		}
		served, refused := 0, 0
		for served < 300 {
			if err := l.Wait(t.Context()); err != nil {
				t.Fatal(err)
			}
			if serve() {
				l.Accepted()
				served++
			} else {
				l.Refused(0)
				refused++
			}
		}
		if took := time.Since(begin); took > 30*time.Second || refused > 60 {
			t.Errorf("300 requests at 20 a second took %s, %d were refused", took, refused)
		}
	})
}

func TestRetryAfterStopsAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Limiter
		l.Accepted()
		l.Refused(5 * time.Second)
		begin := time.Now()
		if err := l.Wait(t.Context()); err != nil || time.Since(begin) != 5*time.Second {
			t.Errorf("waited %s (%v), not the 5 s that the source asked for", time.Since(begin), err)
		}
		l.Refused(time.Hour)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := l.Wait(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a wait beyond its context ends with %v", err)
		}
	})
}

func TestServing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Limiter
		if l.Refused(0); l.Serving() {
			t.Error("a source that accepted nothing is said to serve")
		}
		if l.Accepted(); !l.Serving() {
			t.Error("a source that accepted a request is said not to serve")
		}
		if time.Sleep(3 * time.Second); l.Serving() {
			t.Error("a source that accepted nothing for 3 s is said to serve")
		}
	})
}

// A source is not down because the tries of one call were slow. It is if it refuses a second round too.
func TestSlowRefusals(t *testing.T) {
	for refusals, served := range map[int]bool{3: true, 4: false} {
		synctest.Test(t, func(t *testing.T) {
			var l Limiter
			l.Accepted()
			err := l.Do(t.Context(), ufs.Retry{Attempts: 2}, time.Minute, func() error {
				if time.Sleep(2 * time.Second); refusals == 0 {
					return nil
				}
				refusals--
				return &ufs.Reason{Errno: syscall.EIO, Temporary: true, Busy: true}
			})
			if served != (err == nil) {
				t.Errorf("served is not %t: %v", served, err)
			}
		})
	}
}

func TestStuck(t *testing.T) {
	tests := []struct {
		name  string
		bytes int // every second
		want  bool
	}{
		{"a byte a second", 1, true},
		{"a slow line", 4 << 10, false},
	}
	for _, test := range tests {
		p := Progress{Window: 6 * time.Second}
		stuck := false
		for range 12 {
			stuck = p.Stuck(test.bytes, time.Second) || stuck
		}
		if stuck != test.want {
			t.Errorf("%s: stuck is %t", test.name, stuck)
		}
	}
}

// TestMost: a mount's own limit holds whatever the source accepts, before and after the source refused requests.
func TestMost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := Limiter{Most: 10}
		for _, refuse := range []bool{false, true} {
			begin, count := time.Now(), 0
			for ; time.Since(begin) < 30*time.Second; count++ {
				if err := l.Wait(t.Context()); err != nil {
					t.Fatal(err)
				}
				if l.Accepted(); refuse && count == 20 {
					l.Refused(0)
				}
			}
			if count > 302 || count < 200 {
				t.Errorf("%d requests in 30 s, the limit is 10 a second", count)
			}
		}
	})
}

func TestTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := Limiter{Most: 0.1}
		l.Wait(t.Context())
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := l.Wait(ctx); !errors.Is(err, ErrTurn) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("it waited in vain, and says %v", err)
		}
	})
}

// TestBandwidth: several readers together get what the mount allows.
func TestBandwidth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewLine(&http.Transport{}, Limits{Bandwidth: 1 << 20}, 0, nil)
		begin := time.Now()
		var all sync.WaitGroup
		for range 4 {
			all.Go(func() {
				for range 80 {
					b.Received(t.Context(), 32<<10)
				}
			})
		}
		all.Wait()
		if took := time.Since(begin); took.Round(time.Millisecond) != 9900*time.Millisecond { // an idle line makes up for 100 ms
			t.Errorf("10 MB at 1 MB a second took %s", took)
		}
		b = NewLine(&http.Transport{}, Limits{}, 0, nil)
		begin = time.Now()
		if b.Received(t.Context(), 1<<30); time.Since(begin) != 0 {
			t.Error("there is no limit, and it waits")
		}
	})
}

func TestRead(t *testing.T) {
	for _, test := range []struct {
		given map[string]string
		want  Limits
		says  string
	}{
		{nil, Limits{}, ""},
		{map[string]string{"c.max": "5", requests: "0.5", bytes: "100MB"}, Limits{0.5, 5, 100 << 20}, ""},
		{map[string]string{"c.other": "5"}, Limits{Connections: 5}, ""},
		{map[string]string{anyConnections: "5", "c.max": "6"}, Limits{Connections: 6}, ""},
		{map[string]string{"c.max": "0"}, Limits{}, "option c.max=0: want a number above 0"},
		{map[string]string{requests: "NaN"}, Limits{}, requests + "=NaN"},
		{map[string]string{requests: "many"}, Limits{}, requests + "=many"},
		{map[string]string{bytes: "fast"}, Limits{}, bytes + "=fast"},
		{map[string]string{bytes: "0"}, Limits{}, bytes + "=0"},
	} {
		got, err := Read(Options("", "c.max", "c.other").Pick(test.given), "c.max")
		if got != test.want || (err == nil) != (test.says == "") || err != nil && (!strings.Contains(err.Error(), test.says) || ufs.Errno(err) != syscall.EINVAL) {
			t.Errorf("%v: %+v, %v", test.given, got, err)
		}
	}
}

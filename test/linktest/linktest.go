// Package linktest is a model of a store and of the lines to it, for tests in simulated time.
package linktest

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"

	"golang.org/x/time/rate"
)

// Outage is a way in which a store is down.
type Outage int

// The kinds of outages. Answers that are under way break off, or stall under [Silent].
const (
	Up          Outage = iota
	Refusing           // connections
	Silent             // and what it has swallowed stays so afterwards
	Unavailable        // it answers 503
)

// Store serves objects of any name and length. It does not write their bytes, so a model line can be faster than memory.
type Store struct {
	Seed      uint64
	Faults    float64 // the share of requests that get 503, and as many stall, and as many are cut
	PerSecond float64 // requests that it accepts; 0: all
	Slots     int     // requests that it serves at a time; 0: all

	mu       sync.Mutex
	outage   Outage
	limiter  *rate.Limiter
	attempts map[string]uint64 // by URL
	counts   Counts
}

// Counts are the requests that have reached a store.
type Counts struct{ All, Throttled, Faults, Running, Most int }

// Counts returns what the store has seen so far.
func (s *Store) Counts() Counts {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.counts
}

// Set begins or ends an outage.
func (s *Store) Set(o Outage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outage = o
}

// admit decides what becomes of a request: it is refused, or fails in a way after a share of its bytes. The faults follow from the seed and
// the request, whatever the order of goroutines.
func (s *Store) admit(request string) (refusal, fault Outage, after float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.attempts == nil {
		s.attempts, s.limiter = map[string]uint64{}, rate.NewLimiter(rate.Limit(s.PerSecond), int(s.PerSecond))
	}
	if s.counts.All++; s.outage != Up {
		return s.outage, Up, 0
	}
	if s.Slots > 0 && s.counts.Running >= s.Slots || s.PerSecond > 0 && !s.limiter.Allow() {
		s.counts.Throttled++
		return Unavailable, Up, 0
	}
	hash := fnv.New64a()
	s.attempts[request]++
	fmt.Fprint(hash, request, s.attempts[request])
	dice := rand.New(rand.NewPCG(s.Seed, hash.Sum64()))
	if dice.Float64() < 3*s.Faults {
		fault = Refusing + Outage(dice.IntN(3))
		s.counts.Faults++
	}
	if fault == Unavailable {
		return fault, Up, 0
	}
	s.counts.Running++
	s.counts.Most = max(s.counts.Most, s.counts.Running)
	return Up, fault, dice.Float64()
}

// Line leads to a store. Its connections share it equally, as TCP does.
type Line struct {
	Store *Store
	Rate  float64       // bytes a second
	Speed float64       // of one connection
	Delay time.Duration // of a round trip

	mu   sync.Mutex
	free time.Time // when all that is queued has passed
}

// carry waits until n bytes have passed.
func (l *Line) carry(ctx context.Context, n int64) error {
	l.mu.Lock()
	wait := max(0, time.Until(l.free)) + time.Duration(float64(n)/l.Rate*float64(time.Second))
	l.free = time.Now().Add(wait)
	l.mu.Unlock()
	ufs.Sleep(ctx, max(wait, time.Duration(float64(n)/l.Speed*float64(time.Second))))
	return ctx.Err()
}

// RoundTrip implements http.RoundTripper for the requests of a [Client].
func (l *Line) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx := r.Context()
	refusal, fault, after := l.Store.admit(r.URL.String())
	ufs.Sleep(ctx, l.Delay)
	if err := l.carry(ctx, 300); refusal == Unavailable { // the head
		return &http.Response{StatusCode: http.StatusServiceUnavailable, Body: http.NoBody}, err
	} else if refusal != Up {
		return nil, refusal.strike(ctx)
	}
	b := &body{ctx: ctx, line: l, fault: fault}
	if _, err := fmt.Sscan(r.URL.RawQuery, &b.left); err != nil {
		return nil, err
	}
	if fault != Up {
		b.left = int64(after * float64(b.left))
	}
	if r.Body == nil {
		return &http.Response{StatusCode: http.StatusOK, Body: b}, nil
	}
	defer b.Close()
	for buf := make([]byte, 256<<10); ; {
		n, err := b.Read(buf)
		if err == io.EOF {
			return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
		}
		if _, short := io.ReadFull(r.Body, buf[:n]); err != nil || short != nil {
			return nil, cmp.Or(err, short)
		}
	}
}

func (o Outage) strike(ctx context.Context) error {
	if o == Silent {
		<-ctx.Done()
		return ctx.Err()
	}
	return syscall.ECONNRESET
}

// body is the bytes that pass until the end, or until a fault.
type body struct {
	ctx   context.Context
	line  *Line
	left  int64
	fault Outage
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (int, error) {
	b.line.Store.mu.Lock()
	outage := b.line.Store.outage
	b.line.Store.mu.Unlock()
	switch {
	case b.left == 0 && b.fault == Up:
		return 0, io.EOF
	case b.left == 0 || outage != Up:
		return 0, cmp.Or(outage, b.fault).strike(b.ctx)
	}
	n := min(int64(len(p)), b.left, int64(min(b.line.Rate/500, b.line.Speed/20)))
	b.left -= n
	return int(n), b.line.carry(b.ctx, n)
}

// Close implements io.Closer.
func (b *body) Close() error {
	b.line.Store.mu.Lock()
	defer b.line.Store.mu.Unlock()
	b.line.Store.counts.Running--
	return nil
}

// Client uses a link as a source does.
type Client struct{ link.Transport }

// NewClient returns a client with a link of its own.
func NewClient(line http.RoundTripper, o link.Options) *Client {
	return &Client{link.Transport{Link: link.New(o), Base: line, Listing: func(*http.Request) bool { return false }}}
}

// Open reads a range of an object.
func (c *Client) Open(ctx context.Context, name string, off, n int64) (io.ReadCloser, error) {
	return c.Link.Resume(ctx, link.Range{Off: off, N: n, Open: func(ctx context.Context, off, n int64) (*ufs.Exact, error) {
		body, err := c.send(ctx, &http.Request{Method: http.MethodGet}, name, off, n)
		return &ufs.Exact{Op: "read", Path: name, Body: body, Length: n, Whole: true}, err
	}})
}

// Put writes an object.
func (c *Client) Put(ctx context.Context, name string, n int64) error {
	return c.Link.Do(ctx, func(ctx context.Context) error {
		_, err := c.send(ctx, &http.Request{Method: http.MethodPut, ContentLength: n, Body: io.NopCloser(endless{})}, name, 0, n)
		return err
	})
}

func (c *Client) send(ctx context.Context, r *http.Request, name string, off, n int64) (io.ReadCloser, error) {
	r.URL = &url.URL{Path: name, RawQuery: fmt.Sprint(n, off)}
	answer, err := c.RoundTrip(r.WithContext(ctx))
	if err != nil {
		return nil, err
	}
	if answer.StatusCode != http.StatusOK {
		return nil, &ufs.Reason{Errno: syscall.EAGAIN, Text: "SlowDown", Temporary: true, Busy: true}
	}
	return answer.Body, nil
}

type endless struct{}

// Read implements io.Reader.
func (endless) Read(p []byte) (int, error) { return len(p), nil }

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

package link

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"goosefs/internal/meter"
	"goosefs/ufs"
)

// Counts are the requests to a source, and what came of them.
type Counts struct {
	Get, List, Head, Put, Other int64 // requests, repeated ones too
	Received, Sent              int64 // bytes of bodies
	Errors                      int64 // requests without an answer, or with one that says nothing of an object
	Throttled                   int64 // answers that asked for fewer requests
}

// Meter counts the requests of one mount. It outlives a link whose source is opened anew.
type Meter struct {
	get, list, head, put, other atomic.Int64
	bytes                       [directions]atomic.Int64
	errors, throttled           atomic.Int64

	directories atomic.Pointer[meter.Hotspots]
}

// Counts returns what was counted so far.
func (m *Meter) Counts() Counts {
	return Counts{
		Get: m.get.Load(), List: m.list.Load(), Head: m.head.Load(), Put: m.put.Load(), Other: m.other.Load(),
		Received: m.bytes[down].Load(), Sent: m.bytes[up].Load(), Errors: m.errors.Load(), Throttled: m.throttled.Load(),
	}
}

// Directories returns the counts by directory.
func (m *Meter) Directories() *meter.Hotspots {
	if m.directories.Load() == nil {
		m.directories.CompareAndSwap(nil, new(meter.Hotspots))
	}
	return m.directories.Load()
}

// countRequest counts a request that is being sent.
func (m *Meter) countRequest(r *http.Request, listing func(*http.Request) bool) {
	counter := &m.other
	switch {
	case r.Method == http.MethodGet && listing(r):
		counter = &m.list
	case r.Method == http.MethodGet:
		counter = &m.get
	case r.Method == http.MethodHead:
		counter = &m.head
	case r.Method == http.MethodPut:
		counter = &m.put
	}
	counter.Add(1)
}

// countAnswer counts the answer to a request, or nil for none.
func (m *Meter) countAnswer(r *http.Request, answer *http.Response) {
	switch {
	case answer != nil && isBusy(answer.StatusCode):
		m.throttled.Add(1)
	case answer != nil && isError(answer.StatusCode), answer == nil && !abandoned(r.Context()):
		m.errors.Add(1)
	}
}

// abandoned reports whether a context was canceled, and not for a timeout.
func abandoned(ctx context.Context) bool {
	return ctx.Err() == context.Canceled && context.Cause(ctx) != context.DeadlineExceeded
}

// CountOn has all requests counted on m. It must be called before the first of them.
func (l *Link) CountOn(m *Meter) { l.meter = m }

// pay takes the bandwidth in small steps, so that a small read does not wait for whole buffers of others.
func (l *Link) pay(ctx context.Context, d direction, n int) {
	l.meter.bytes[d].Add(int64(n))
	for limiter := l.bandwidth[d]; limiter != nil && n > 0 && ctx.Err() == nil; n -= limiter.Burst() {
		ufs.Sleep(ctx, limiter.ReserveN(time.Now(), min(n, limiter.Burst())).Delay())
	}
}

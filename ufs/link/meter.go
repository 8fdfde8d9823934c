package link

import (
	"context"
	"net/http"
	"sync"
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

// RequestCounts are the requests to a source, and what came of them.
type RequestCounts struct {
	Get, List, Head, Put, Other int64 // requests, repeated ones too
	Received, Sent              int64 // bytes of bodies
	Errors                      int64 // requests without an answer, or with one that says nothing of an object
	Throttled                   int64 // answers that asked for fewer requests
}

// RequestMeter counts the requests of one mount.
type RequestMeter Meter

// Counts are what was counted so far.
func (m *RequestMeter) Counts() RequestCounts { return RequestCounts((*Meter)(m).Counts()) }

// Metered is an ability of a UFS that counts its requests.
type Metered interface {
	// CountOn has all requests counted on m. It comes before the first of them.
	CountOn(m *RequestMeter)
}

// Meters are those of the mounts of one process, by the number of the mount. A mount that is opened anew, with other options
// for example, goes on with its meter.
type Meters struct {
	mu struct {
		sync.Mutex
		since   time.Time
		byMount map[int64]*RequestMeter
		cleared map[int64]RequestCounts // what each had counted when the counts were cleared
	}
}

// NewMeters begins to count.
func NewMeters() *Meters {
	m := &Meters{}
	m.Forget()
	return m
}

// Forget begins anew with other mounts: their numbers have another meaning.
func (m *Meters) Forget() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.since, m.mu.byMount, m.mu.cleared = time.Now(), make(map[int64]*RequestMeter), make(map[int64]RequestCounts)
}

// Attach has the requests of u counted, if it is able to, as those of a mount.
func (m *Meters) Attach(mount int64, u ufs.UFS) {
	metered, able := u.(Metered)
	if !able {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.byMount[mount] == nil {
		m.mu.byMount[mount] = &RequestMeter{}
	}
	metered.CountOn(m.mu.byMount[mount])
}

// Clear begins anew.
func (m *Meters) Clear() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.since = time.Now()
	for mount, meter := range m.mu.byMount {
		m.mu.cleared[mount] = meter.Counts()
		(*Meter)(meter).Directories().Clear()
	}
}

// Counts are those of all mounts that were opened, and since when.
func (m *Meters) Counts() (since time.Time, byMount map[int64]RequestCounts) {
	m.mu.Lock()
	defer m.mu.Unlock()
	byMount = make(map[int64]RequestCounts)
	for mount, meter := range m.mu.byMount {
		byMount[mount] = meter.Counts().minus(m.mu.cleared[mount])
	}
	return m.mu.since, byMount
}

// Busiest returns the directories that have caused most of the requests of a mount.
func (m *Meters) Busiest(mount int64) []meter.BusyDirectory {
	m.mu.Lock()
	defer m.mu.Unlock()
	if meter := m.mu.byMount[mount]; meter != nil {
		return (*Meter)(meter).Directories().Busiest()
	}
	return nil
}

func (c RequestCounts) minus(o RequestCounts) RequestCounts {
	return RequestCounts{
		Get: c.Get - o.Get, List: c.List - o.List, Head: c.Head - o.Head, Put: c.Put - o.Put, Other: c.Other - o.Other,
		Received: c.Received - o.Received, Sent: c.Sent - o.Sent, Errors: c.Errors - o.Errors, Throttled: c.Throttled - o.Throttled,
	}
}

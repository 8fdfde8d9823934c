package limit

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"
)

// Line carries the HTTP requests of one mount. It keeps to the mount's limits, slows all requests down when the source asks
// for fewer, and counts them. Make it with NewLine.
//
// Whoever reads and writes bodies tells it of the bytes: its own pauses must not be taken for silence of the source.
type Line struct {
	Limiter
	base    *http.Transport
	listing func(*http.Request) bool
	in, out bandwidth
	meter   *Meter
}

// NewLine sends requests over base, whose connections it limits. listing tells the requests that list a directory; base is
// the pause after a refusal, as in [Limiter].
func NewLine(base *http.Transport, limits Limits, pause time.Duration, listing func(*http.Request) bool) *Line {
	l := &Line{Limiter: Limiter{Most: limits.Requests, Base: pause}, base: base, listing: listing, meter: &Meter{}}
	l.in.rate, l.out.rate = limits.Bandwidth, limits.Bandwidth
	if limits.Connections > 0 {
		base.MaxConnsPerHost = limits.Connections
	}
	return l
}

// CountOn implements [Metered].
func (l *Line) CountOn(m *Meter) {
	l.meter = m
	m.line.Store(l)
}

// CloseIdleConnections closes the connections that no request uses.
func (l *Line) CloseIdleConnections() { l.base.CloseIdleConnections() }

// RoundTrip implements http.RoundTripper.
func (l *Line) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := l.Wait(r.Context()); err != nil {
		return nil, err
	}
	l.count(r)
	answer, err := l.base.RoundTrip(r)
	switch {
	case err != nil:
		if !errors.Is(r.Context().Err(), context.Canceled) {
			l.meter.errors.Add(1)
		}
		return nil, err
	case answer.StatusCode == http.StatusTooManyRequests || answer.StatusCode == http.StatusServiceUnavailable:
		l.meter.throttled.Add(1)
		l.Refused(min(RetryAfter(answer.Header, time.Now()), longestWish))
	default:
		l.Accepted()
		if isError(answer.StatusCode) {
			l.meter.errors.Add(1)
		}
	}
	return answer, nil
}

func (l *Line) count(r *http.Request) {
	counter := &l.meter.other
	switch {
	case r.Method == http.MethodGet && l.listing(r):
		counter = &l.meter.list
	case r.Method == http.MethodGet:
		counter = &l.meter.get
	case r.Method == http.MethodHead:
		counter = &l.meter.head
	case r.Method == http.MethodPut:
		counter = &l.meter.put
	}
	counter.Add(1)
}

// isError tells failures from what a source says of an object: that it is not there, or is another version.
func isError(status int) bool {
	switch status {
	case http.StatusNotFound, http.StatusGone, http.StatusConflict, http.StatusPreconditionFailed, http.StatusRequestedRangeNotSatisfiable:
		return false
	}
	return status >= 400
}

// Received counts bytes of an answer, and waits for as long as the bandwidth limit says.
func (l *Line) Received(ctx context.Context, n int) {
	l.meter.received.Add(int64(n))
	l.in.pay(ctx, n)
}

// Sent counts bytes of a request, and waits likewise.
func (l *Line) Sent(ctx context.Context, n int) {
	l.meter.sent.Add(int64(n))
	l.out.pay(ctx, n)
}

// RetryAfter reads the header of that name: seconds or a date.
func RetryAfter(h http.Header, now time.Time) time.Duration {
	value := h.Get("Retry-After")
	if seconds, err := strconv.ParseInt(value, 10, 32); err == nil {
		return max(time.Duration(seconds)*time.Second, 0)
	}
	if date, err := http.ParseTime(value); err == nil {
		return max(date.Sub(now), 0)
	}
	return 0
}

package limit

import (
	"context"
	"net/http"
	"time"

	"goosefs/internal/link"
)

// Line carries the HTTP requests of one mount. It keeps to the mount's limits, slows all requests down when the source asks
// for fewer, and counts them. Make it with NewLine.
//
// Whoever reads and writes bodies tells it of the bytes: its own pauses must not be taken for silence of the source.
type Line struct {
	Limiter
	base    *http.Transport
	listing func(*http.Request) bool
	meter   *link.Meter
}

// NewLine sends requests over base, whose connections it limits. listing tells the requests that list a directory; base is
// the pause after a refusal, as in [Limiter].
func NewLine(base *http.Transport, limits Limits, pause time.Duration, listing func(*http.Request) bool) *Line {
	l := &Line{Limiter: Limiter{Most: limits.Requests, Base: pause, limits: limits}, base: base, listing: listing, meter: &link.Meter{}}
	if limits.Connections > 0 {
		base.MaxConnsPerHost = limits.Connections
	}
	return l
}

// CountOn implements [Metered].
func (l *Line) CountOn(m *Meter) {
	l.meter = (*link.Meter)(m)
	l.linked().CountOn(l.meter)
}

// CloseIdleConnections closes the connections that no request uses.
func (l *Line) CloseIdleConnections() { l.base.CloseIdleConnections() }

// RoundTrip implements http.RoundTripper.
func (l *Line) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := l.Wait(r.Context()); err != nil {
		return nil, err
	}
	l.meter.CountRequest(r, l.listing)
	answer, err := l.base.RoundTrip(r)
	switch l.meter.CountAnswer(r, answer); {
	case err != nil:
	case answer.StatusCode == http.StatusTooManyRequests || answer.StatusCode == http.StatusServiceUnavailable:
		l.Refused(min(RetryAfter(answer.Header, time.Now()), link.MaxHoldOff))
	default:
		l.Accepted()
	}
	return answer, err
}

// Received counts bytes of an answer, and waits for as long as the bandwidth limit says.
func (l *Line) Received(ctx context.Context, n int) { l.linked().Pay(ctx, n, 0) }

// Sent counts bytes of a request, and waits likewise.
func (l *Line) Sent(ctx context.Context, n int) { l.linked().Pay(ctx, 0, n) }

// RetryAfter reads the header of that name: seconds or a date.
func RetryAfter(h http.Header, now time.Time) time.Duration { return link.RetryAfter(h, now) }

package link

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/meter"
	"goosefs/ufs"
)

// Transport makes each HTTP request a transfer of a link. It repeats none that was sent.
type Transport struct {
	Link    *Link
	Base    http.RoundTripper
	Dialer  *Dialer                  // that Base connects with; nil: it does not
	Listing func(*http.Request) bool // reports whether a GET lists a directory
	// Assembles reports whether a change is of the kind [Assemble]. It may be nil.
	Assembles func(*http.Request) bool
	Paged     bool // its listings are of the kind [Page]
	// Directory returns the directory that a request is about, below the source's top, if it can tell. It may be nil.
	Directory func(*http.Request) (dir string, known bool)
}

// CloseIdleConnections closes the connections that no request uses.
func (p *Transport) CloseIdleConnections() {
	if pool, ok := p.Base.(interface{ CloseIdleConnections() }); ok {
		pool.CloseIdleConnections()
	}
}

// RoundTrip implements http.RoundTripper.
func (p *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	e := p.expect(r)
	ctx, t, err := p.Link.Begin(r.Context(), e.kind, e.size)
	if err == nil && t.direction == up { // after the wait, since the right to make the change may have ended meanwhile
		if err = ufs.Proceed(ctx); err != nil {
			t.End()
		}
	}
	if err != nil {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, err
	}
	p.Link.meter.countRequest(r, p.Listing)
	if p.Directory != nil {
		p.countByDirectory(r)
	}
	x := &exchange{Transport: p, transfer: t, caller: r.Context(), host: r.URL.Hostname()}
	answer, err := x.send(r.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GetConn: x.getConn, GotConn: x.gotConn})))
	if p.Link.meter.countAnswer(r, answer); err != nil {
		x.failed()
		t.End()
		return nil, t.explainStall(err)
	}
	x.note(answer.StatusCode < http.StatusInternalServerError || answer.StatusCode == http.StatusNotImplemented)
	if e.kind == Page && answer.StatusCode == http.StatusOK {
		Prolong(ctx)
	}
	if t.Answered(refusal(answer)); answer.Body == nil || answer.Body == http.NoBody {
		t.End()
	} else {
		answer.Body = &answerBody{body: answer.Body, transfer: t, broken: x.failed}
	}
	return answer, nil
}

func (p *Transport) countByDirectory(r *http.Request) {
	dir, known := p.Directory(r)
	one := meter.BusyDirectory{Path: dir, Requests: 1}
	if r.Method == http.MethodGet && p.Listing(r) {
		one.Listings = 1
	}
	if known {
		p.Link.meter.Directories().Add(one)
	}
}

func (p *Transport) expect(r *http.Request) expected {
	e, known := r.Context().Value(expectedKey{}).(expected)
	switch {
	case r.Method == http.MethodGet && known:
		return e
	case r.Method == http.MethodGet && p.Paged && p.Listing(r):
		return expected{kind: Page}
	case r.Method == http.MethodGet || r.Method == http.MethodHead:
		return expected{kind: Lookup}
	case p.Assembles != nil && p.Assembles(r):
		return expected{Assemble, max(0, r.ContentLength)}
	}
	return expected{Change, max(0, r.ContentLength)}
}

// exchange follows the connection of one request.
type exchange struct {
	*Transport
	transfer *Transfer
	caller   context.Context
	host     string
	body     *requestBody // nil: it has none
	conn     net.Conn     // nil: it has none
	rejected bool         // the connection that it was given last
}

// getConn and gotConn keep the wait for a connection, which has its own timeouts, from counting as silence.
func (x *exchange) getConn(string) {
	x.conn, x.rejected = nil, false
	x.transfer.setState(held)
}

// gotConn is the one moment at which a pooled connection can be closed without harm to another request.
func (x *exchange) gotConn(info httptrace.GotConnInfo) {
	if x.rejected = info.Reused && x.Dialer != nil && x.Dialer.rejects(info.Conn, x.host); x.rejected {
		if info.Conn.Close(); x.body != nil {
			x.body.detached.Store(true)
		}
		return
	}
	x.conn = info.Conn
	x.transfer.setState(listening)
}

// send passes a request on, and again if its connection was rejected before any of it was sent.
func (x *exchange) send(r *http.Request) (*http.Response, error) {
	for body := r.Body; ; r = r.WithContext(r.Context()) {
		if x.rejected = false; body != nil && body != http.NoBody {
			x.body = &requestBody{body: body, transfer: x.transfer}
			r.Body, r.GetBody = x.body, nil
		}
		answer, err := x.Base.RoundTrip(r)
		if err == nil || !x.rejected {
			return answer, err
		}
	}
}

func (x *exchange) note(served bool) {
	if x.conn != nil && x.Dialer != nil {
		x.Dialer.note(x.conn, served)
	}
}

// failed follows a request that broke off or stalled. What has swallowed one connection, such as a NAT, has often done so with all idle ones.
func (x *exchange) failed() {
	if x.caller.Err() != nil {
		return
	}
	if x.note(false); x.transfer.hasStalled() {
		x.CloseIdleConnections()
	}
}

// requestBody reads the body of a request through its transfer.
type requestBody struct {
	body     io.ReadCloser
	transfer *Transfer
	read     int64
	detached atomic.Bool // the body is kept for another connection
}

// Read implements io.Reader.
func (b *requestBody) Read(p []byte) (int, error) {
	if b.detached.Load() {
		return 0, net.ErrClosed
	}
	n, err := b.transfer.send(b.body, p)
	// The last bytes make the change, and the process may have been paused since the first.
	if b.read += int64(n); n > 0 && b.read == b.transfer.size {
		if err := ufs.Proceed(b.transfer.ctx); err != nil {
			return 0, err
		}
	}
	return n, err
}

// Close implements io.Closer.
func (b *requestBody) Close() error {
	if b.detached.Load() {
		return nil
	}
	return b.body.Close()
}

// refusal returns what the status of an answer means to [Transfer.Answered].
func refusal(answer *http.Response) error {
	switch {
	case isBusy(answer.StatusCode):
		return &ufs.Reason{Errno: syscall.EAGAIN, Temporary: true, Busy: true, RetryAfter: RetryAfter(answer.Header, time.Now())}
	case isError(answer.StatusCode):
		return &ufs.Reason{Errno: syscall.EIO, Temporary: true}
	}
	return nil
}

func isBusy(status int) bool {
	return status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable
}

// isError tells failures from what a source says of an object: that it is not there, or is another version.
func isError(status int) bool {
	switch status {
	case http.StatusNotFound, http.StatusGone, http.StatusConflict, http.StatusPreconditionFailed, http.StatusRequestedRangeNotSatisfiable:
		return false
	}
	return status >= 400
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

package object

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/address"
	"goosefs/ufs/internal/s3store"
	"goosefs/ufs/internal/spread"
	"goosefs/ufs/limit"
)

var errStuck = errors.New("the store sends almost nothing")

func errSilent() error {
	return &ufs.Reason{Errno: syscall.ETIMEDOUT, Text: "the store fell silent", Temporary: true}
}

type hurriedKey struct{}

// hurried returns a context whose responses are given up when they are stuck: another one may be quicker.
func hurried(ctx context.Context) context.Context { return context.WithValue(ctx, hurriedKey{}, true) }

// transport carries the requests of a mount within its limits. It gives up when the store is silent.
type transport struct {
	line *limit.Line
	idle time.Duration
}

func newTransport(opt Options) *transport {
	dialer := &net.Dialer{Timeout: opt.DialTimeout, Control: address.Rule{Allow: opt.Allow, Deny: opt.Deny, Configured: true}.Control}
	var addresses spread.Dialer
	base := &http.Transport{
		Proxy: http.ProxyFromEnvironment,
		DialContext: func(ctx context.Context, network, to string) (net.Conn, error) {
			if host, port, err := net.SplitHostPort(to); err == nil && strings.HasSuffix(host, ".localhost") {
				to = net.JoinHostPort("localhost", port) // RFC 6761; resolvers need not know it
			}
			return addresses.Dial(ctx, dialer, network, to)
		},
		TLSHandshakeTimeout:    opt.DialTimeout,
		MaxResponseHeaderBytes: 256 << 10,
		MaxIdleConnsPerHost:    512, // as many as a worker has in flight
		IdleConnTimeout:        60 * time.Second,
		DisableCompression:     true,    // what is asked for is what is counted
		ReadBufferSize:         8 << 10, // for headers: what it takes of a body is copied twice
		WriteBufferSize:        64 << 10,
	}
	if opt.Authorities != nil {
		base.TLSClientConfig = &tls.Config{RootCAs: opt.Authorities}
	}
	if opt.Transport != nil {
		base.RegisterProtocol("http", opt.Transport)
	}
	return &transport{idle: opt.IdleTimeout, line: limit.NewLine(base, opt.Limits, opt.Retry.Base, s3store.IsListing)}
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		if err := ufs.Proceed(r.Context()); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	idle := t.idle
	if s3store.IsSlow(r) {
		idle *= 30
	}
	w := &watch{idle: idle, cancel: cancel}
	w.timer = time.AfterFunc(idle, func() { cancel(errSilent()) })
	w.timer.Stop()
	// The store is silent from when it has the request: waiting for our turn or for a connection is our own affair.
	r = r.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { w.timer.Reset(idle) }}))
	if r.Body != nil {
		r.Body = &sending{r.Body, w, t.line, ctx}
	}
	answer, err := t.line.RoundTrip(r)
	w.timer.Stop()
	if err != nil {
		if cause := context.Cause(ctx); cause != nil && !errors.Is(err, limit.ErrTurn) {
			err = cause
		}
		w.end()
		return nil, err
	}
	answer.Body = &receiving{
		ReadCloser: answer.Body, w: w, line: t.line, ctx: ctx,
		hurried: ctx.Value(hurriedKey{}) != nil, left: answer.ContentLength, pace: limit.Progress{Window: t.idle / 2},
	}
	return answer, nil
}

// watch ends a request in which nothing moves.
type watch struct {
	idle   time.Duration
	timer  *time.Timer
	cancel context.CancelCauseFunc
}

func (w *watch) end() {
	w.timer.Stop()
	w.cancel(nil)
}

// sending is the body of a request: each read of it is a sign of life.
type sending struct {
	io.ReadCloser
	w    *watch
	line *limit.Line
	ctx  context.Context
}

// Read implements io.Reader.
func (s *sending) Read(p []byte) (int, error) {
	n, err := s.ReadCloser.Read(p)
	s.w.timer.Stop()
	s.line.Sent(s.ctx, n)
	s.w.timer.Reset(s.w.idle)
	return n, err
}

// receiving is the body of an answer. The time between two reads is the reader's own.
type receiving struct {
	io.ReadCloser
	w       *watch
	line    *limit.Line
	ctx     context.Context
	hurried bool
	left    int64 // bytes still to come; negative: not known
	pace    limit.Progress
}

// Read implements io.Reader.
func (r *receiving) Read(p []byte) (int, error) {
	begin := time.Now()
	r.w.timer.Reset(r.w.idle)
	n, err := r.ReadCloser.Read(p)
	r.w.timer.Stop()
	stuck := r.pace.Stuck(n, time.Since(begin))
	r.line.Received(r.ctx, n)
	r.left -= int64(n)
	switch {
	case err == nil && stuck && r.hurried && r.left != 0:
		err = errStuck
	case err != nil && err != io.EOF:
		if cause := context.Cause(r.ctx); cause != nil {
			err = cause
		}
	}
	return n, err
}

// Close implements io.Closer.
func (r *receiving) Close() error {
	err := r.ReadCloser.Close()
	r.w.end()
	return err
}

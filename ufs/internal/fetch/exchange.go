// Package fetch is what under file systems share that read files by plain HTTP requests: an exchange that follows redirects and
// ends when the server falls silent, a reader that takes a broken answer up again, and the errors of both.
package fetch

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync"
	"time"

	"goosefs/ufs/address"
	"goosefs/ufs/limit"
)

// Bounds of connections.
const (
	MaxHeader  = 256 << 10 // bytes of an answer's header
	IdleFor    = time.Minute
	BufferSize = 64 << 10
)

const (
	maxRedirects = 5
	userAgent    = "goosefs"
)

var (
	errSilent    = errors.New("the server fell silent")
	errStuck     = errors.New("the server sends almost nothing")
	errRedirects = errors.New("more than 5 redirects")
)

// NewTransport makes the connection pool of one mount. endpoint is the URL that the mount names.
func NewTransport(rule address.Rule, endpoint *url.URL, dial time.Duration, connections int) *http.Transport {
	connect := func(ctx context.Context, network, to string) (net.Conn, error) {
		dialer := net.Dialer{Timeout: dial, Control: ruleFor(rule, endpoint, to).Control}
		return dialer.DialContext(ctx, network, to)
	}
	return &http.Transport{
		Proxy:                  http.ProxyFromEnvironment,
		DialContext:            connect,
		TLSHandshakeTimeout:    dial,
		MaxResponseHeaderBytes: MaxHeader,
		MaxIdleConnsPerHost:    connections,
		IdleConnTimeout:        IdleFor,
		DisableCompression:     true, // what is asked for is what is counted
		ReadBufferSize:         BufferSize,
	}
}

// ruleFor is the rule for a connection to host:port. Only the mount's own endpoint counts as configured, not where a redirect leads.
func ruleFor(rule address.Rule, endpoint *url.URL, to string) address.Rule {
	port := cmp.Or(endpoint.Port(), map[string]string{"http": "80", "https": "443"}[endpoint.Scheme])
	rule.Configured = strings.EqualFold(to, net.JoinHostPort(endpoint.Hostname(), port))
	return rule
}

// Client sends the requests of one mount.
type Client struct {
	Line *limit.Line
	Idle time.Duration // the longest silence before an answer or within it

	// Authorize adds credentials to a request, if they are for its host. It is called anew after each redirect.
	Authorize func(*http.Request)
}

// A Redirect decides about an answer that leads from one URL to another. If follow is false, it is the exchange's answer.
type Redirect func(answer *http.Response, from, to *url.URL) (follow bool, err error)

// Exchange is one request and its answer, redirects followed. Its body is read
// through Read, which gives up when the server is silent for the idle timeout;
// the time between two Reads is the caller's own.
type Exchange struct {
	*http.Response
	URL *url.URL // where the answer came from

	line   *limit.Line
	ctx    context.Context
	cancel context.CancelCauseFunc
	idle   time.Duration
	timer  *time.Timer

	hurried bool  // give up when the answer is stuck: another one may be quicker
	got     int64 // bytes
	pace    limit.Progress

	mu struct { // the caller's context, which may change while the transfer is parked
		sync.Mutex
		stop func() bool
	}
}

// hurriedKey is the context's key for Exchange.hurried.
type hurriedKey struct{}

// Do sends a request and waits for the answer's header. The caller closes the exchange. Errors are for [Unanswered].
func (c *Client) Do(ctx context.Context, method string, to *url.URL, header http.Header, redirect Redirect) (*Exchange, error) {
	if ctx.Err() != nil { // the link below is heard a moment later, and a quick answer would be faster
		return nil, context.Cause(ctx)
	}
	inner, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	x := &Exchange{line: c.Line, ctx: inner, cancel: cancel, idle: c.Idle, URL: to, pace: limit.Progress{Window: c.Idle / 2}}
	x.timer = time.AfterFunc(x.idle, func() { cancel(errSilent) })
	x.timer.Stop()
	x.Link(ctx)
	err := c.follow(x, method, header, redirect)
	x.timer.Stop()
	if err != nil {
		if cause := context.Cause(inner); cause != nil && !errors.Is(err, limit.ErrTurn) {
			err = cause
		}
		x.Unlink()
		cancel(nil)
		return nil, err
	}
	return x, nil
}

// follow sends requests until one is answered with something else than a redirect to follow.
func (c *Client) follow(x *Exchange, method string, header http.Header, redirect Redirect) error {
	// The server is silent from when it has the request: waiting for a connection is our own affair.
	ctx := httptrace.WithClientTrace(x.ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { x.timer.Reset(x.idle) }})
	for range maxRedirects + 1 {
		request, err := http.NewRequestWithContext(ctx, method, x.URL.String(), nil)
		if err != nil {
			return err
		}
		for key, values := range header {
			request.Header[key] = values
		}
		request.Header.Set("Accept-Encoding", "identity")
		request.Header.Set("User-Agent", userAgent)
		c.Authorize(request)
		response, err := c.Line.RoundTrip(request)
		x.timer.Stop()
		if err != nil {
			return err
		}
		to, follow, err := redirection(x.URL, response)
		if err == nil && follow {
			follow, err = redirect(response, x.URL, to)
		}
		x.Response = response
		if err == nil && !follow {
			return nil
		}
		x.skipBody()
		if err != nil {
			return err
		}
		x.URL = to
	}
	return errRedirects
}

// redirection reads where a response sends us.
func redirection(from *url.URL, r *http.Response) (to *url.URL, redirect bool, err error) {
	switch r.StatusCode {
	case http.StatusMovedPermanently, http.StatusFound, http.StatusSeeOther,
		http.StatusTemporaryRedirect, http.StatusPermanentRedirect:
	default:
		return nil, false, nil
	}
	ref, err := url.Parse(r.Header.Get("Location"))
	if err != nil || r.Header.Get("Location") == "" {
		return nil, true, &Strayed{}
	}
	return from.ResolveReference(ref), true, nil
}

// Link makes ctx one that ends the transfer, until Unlink.
func (x *Exchange) Link(ctx context.Context) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.hurried, _ = ctx.Value(hurriedKey{}).(bool)
	x.mu.stop = context.AfterFunc(ctx, func() { x.cancel(context.Cause(ctx)) })
}

// Unlink makes the transfer nobody's.
func (x *Exchange) Unlink() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.mu.stop != nil {
		x.mu.stop()
		x.mu.stop = nil
	}
}

// Read reads the body.
func (x *Exchange) Read(p []byte) (int, error) {
	begin := time.Now()
	x.timer.Reset(x.idle)
	n, err := x.Body.Read(p)
	x.timer.Stop()
	stuck := x.pace.Stuck(n, time.Since(begin))
	x.line.Received(x.ctx, n)
	x.got += int64(n)
	switch {
	case err == nil && stuck && x.hurried && x.got != x.ContentLength:
		err = errStuck
	case err != nil && err != io.EOF:
		if cause := context.Cause(x.ctx); cause != nil {
			err = cause
		}
	}
	return n, err
}

// Close ends the exchange. A connection whose answer was read to its end is used again.
func (x *Exchange) Close() error {
	x.timer.Stop()
	x.Unlink()
	if x.isShort() {
		enough := time.AfterFunc(time.Second, func() { x.cancel(errSilent) })
		io.CopyN(io.Discard, x, maxDrain) // a failure costs the connection only
		enough.Stop()
	}
	err := x.Body.Close()
	x.cancel(nil)
	return err
}

// skipBody closes the body of a redirect. It reads a short one, so that the connection is kept. That does not wait for the
// mount's bandwidth: the exchange goes on.
func (x *Exchange) skipBody() {
	if x.isShort() {
		x.timer.Reset(x.idle)
		io.CopyN(io.Discard, x.Body, maxDrain) // a failure costs the connection only
		x.timer.Stop()
	}
	x.Body.Close()
}

func (x *Exchange) isShort() bool {
	return x.ContentLength > 0 && x.ContentLength <= maxDrain && x.Request.Method != http.MethodHead
}

// maxDrain is the longest answer whose rest is read to keep its connection.
const maxDrain = 4 << 10

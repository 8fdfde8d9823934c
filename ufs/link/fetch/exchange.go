// Package fetch is what under file systems share that read files by plain HTTP requests: an exchange that follows redirects,
// and its errors.
package fetch

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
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

var errRedirects = errors.New("more than 5 redirects")

// NewTransport makes the connection pool of one mount. endpoint is the URL that the mount names.
func NewTransport(addresses *link.Dialer, rule link.AddressRule, endpoint *url.URL, dial time.Duration, connections int) *http.Transport {
	connect := func(ctx context.Context, network, to string) (net.Conn, error) {
		dialer := net.Dialer{Timeout: dial, Control: ruleFor(rule, endpoint, to).Control}
		return addresses.Dial(ctx, &dialer, network, to)
	}
	return &http.Transport{
		Proxy:                  http.ProxyFromEnvironment,
		DialContext:            connect,
		TLSHandshakeTimeout:    dial,
		MaxResponseHeaderBytes: MaxHeader,
		MaxConnsPerHost:        connections,
		MaxIdleConnsPerHost:    connections,
		IdleConnTimeout:        IdleFor,
		DisableCompression:     true, // what is asked for is what is counted
		ReadBufferSize:         BufferSize,
	}
}

// ruleFor is the rule for a connection to host:port. Only the mount's own endpoint counts as configured, not where a redirect leads.
func ruleFor(rule link.AddressRule, endpoint *url.URL, to string) link.AddressRule {
	port := cmp.Or(endpoint.Port(), map[string]string{"http": "80", "https": "443"}[endpoint.Scheme])
	rule.Configured = strings.EqualFold(to, net.JoinHostPort(endpoint.Hostname(), port))
	return rule
}

// Client sends the requests of one mount.
type Client struct {
	*link.Transport

	// Authorize adds credentials to a request, if they are for its host. It is called anew after each redirect.
	Authorize func(*http.Request)
}

// A Redirect decides about an answer that leads from one URL to another. If follow is false, it is the exchange's answer.
type Redirect func(answer *http.Response, from, to *url.URL) (follow bool, err error)

// Exchange is one request and its answer, redirects followed.
type Exchange struct {
	*http.Response
	URL *url.URL // where the answer came from

	ctx    context.Context
	cancel context.CancelCauseFunc

	mu struct { // the caller's context, which may change while the transfer is parked
		sync.Mutex
		stop func() bool
	}
}

// Do sends a request and waits for the answer's header. The caller closes the exchange. Errors are for [Unanswered].
func (c *Client) Do(ctx context.Context, method string, to *url.URL, header http.Header, redirect Redirect) (*Exchange, error) {
	if ctx.Err() != nil { // the link below is heard a moment later, and a quick answer would be faster
		return nil, context.Cause(ctx)
	}
	inner, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	x := &Exchange{ctx: inner, cancel: cancel, URL: to}
	x.Link(ctx)
	if err := c.follow(x, method, header, redirect); err != nil {
		if !errors.Is(err, link.ErrTurn) {
			err = cmp.Or(context.Cause(inner), err)
		}
		x.Unlink()
		cancel(nil)
		return nil, err
	}
	return x, nil
}

// follow sends requests until one is answered with something else than a redirect to follow.
func (c *Client) follow(x *Exchange, method string, header http.Header, redirect Redirect) error {
	for range maxRedirects + 1 {
		request, err := http.NewRequestWithContext(x.ctx, method, x.URL.String(), nil)
		if err != nil {
			return err
		}
		for key, values := range header {
			request.Header[key] = values
		}
		request.Header.Set("Accept-Encoding", "identity")
		request.Header.Set("User-Agent", userAgent)
		c.Authorize(request)
		response, err := c.RoundTrip(request)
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
	n, err := x.Body.Read(p)
	if err != nil && err != io.EOF {
		err = cmp.Or(context.Cause(x.ctx), err)
	}
	return n, err
}

// Close ends the exchange. A connection whose answer was read to its end is used again.
func (x *Exchange) Close() error {
	x.Unlink()
	if x.isShort() {
		enough := time.AfterFunc(time.Second, func() { x.cancel(nil) })
		io.CopyN(io.Discard, x, maxDrain) // a failure costs the connection only
		enough.Stop()
	}
	err := x.Body.Close()
	x.cancel(nil)
	return err
}

// skipBody closes the body of a redirect. It reads a short one, so that the connection is kept.
func (x *Exchange) skipBody() {
	if x.isShort() {
		io.CopyN(io.Discard, x.Body, maxDrain) // a failure costs the connection only
	}
	x.Body.Close()
}

func (x *Exchange) isShort() bool {
	return x.ContentLength > 0 && x.ContentLength <= maxDrain && x.Request.Method != http.MethodHead
}

// maxDrain is the longest answer whose rest is read to keep its connection.
const maxDrain = 4 << 10

// Body turns errors of an exchange's body into the caller's, about the URL At. End
// of data is left to [ufs.Exact] to judge.
type Body struct {
	*Exchange
	At *url.URL
}

// Read implements io.Reader.
func (b Body) Read(p []byte) (int, error) {
	n, err := b.Exchange.Read(p)
	if err != nil && err != io.EOF && !errors.Is(err, io.ErrUnexpectedEOF) {
		err = Unanswered("read", b.At, err)
	}
	return n, err
}

// Range is a parsed Content-Range: "bytes 0-9/100", or "bytes */100" (First is -1 then).
type Range struct{ First, Last, Total int64 }

// ParseRange is strict: a total must be given, and bounds must lie in it.
func ParseRange(s string) (r Range, ok bool) {
	unit, rest, found := strings.Cut(s, " ")
	if !found || !strings.EqualFold(unit, "bytes") {
		return r, false
	}
	bounds, total, found := strings.Cut(strings.TrimSpace(rest), "/")
	if r.Total, ok = parseSize(total); !found || !ok {
		return r, false
	}
	if bounds == "*" {
		r.First, r.Last = -1, -1
		return r, true
	}
	first, last, found := strings.Cut(bounds, "-")
	var ok1, ok2 bool
	r.First, ok1 = parseSize(first)
	r.Last, ok2 = parseSize(last)
	return r, found && ok1 && ok2 && r.First <= r.Last && r.Last < r.Total
}

// parseSize takes digits only: no sign, no space.
func parseSize(s string) (int64, bool) {
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return 0, false
		}
	}
	n, err := strconv.ParseInt(s, 10, 64)
	return n, err == nil
}

// Mask hides what is secret in a URL: user, password, query.
func Mask(raw string) string {
	u, err := url.Parse(raw)
	if err == nil && u.Opaque == "" {
		if _, password := u.User.Password(); u.User != nil && (password || !namesContainer(u.Scheme)) {
			u.User = url.User("******")
		}
		if u.RawQuery != "" {
			u.RawQuery = "******"
		}
		return strings.ReplaceAll(u.String(), "%2A", "*")
	}
	// Not a URL: keep nothing between the scheme and the last @, nor after a ?.
	raw, _, _ = strings.Cut(raw, "?")
	if at := strings.LastIndexByte(raw, '@'); at >= 0 {
		scheme, _, found := strings.Cut(raw, "://")
		if found {
			return scheme + "://******" + raw[at:]
		}
		return "******" + raw[at:]
	}
	return raw
}

// namesContainer reports whether the URIs of a scheme have a container of Azure in the place of a user.
func namesContainer(scheme string) bool {
	return scheme == "az" || strings.HasPrefix(scheme, "abfs") || strings.HasPrefix(scheme, "wasb")
}

// SameOrigin compares scheme, host and port.
func SameOrigin(a, b *url.URL) bool {
	return strings.EqualFold(a.Scheme, b.Scheme) && strings.EqualFold(a.Hostname(), b.Hostname()) && Port(a) == Port(b)
}

// Port is the port of a URL, or that of its scheme.
func Port(u *url.URL) string {
	if p := u.Port(); p != "" {
		return p
	}
	if strings.EqualFold(u.Scheme, "https") {
		return "443"
	}
	return "80"
}

// Secure refuses a redirect that leads from https to http, or to another protocol.
func Secure(from, to *url.URL) error {
	if to.Scheme != "https" && (to.Scheme != "http" || from.Scheme == "https") {
		return &Strayed{To: to, Why: "away from " + from.Scheme}
	}
	return nil
}

// This file is the table from what servers and networks do to what callers see.

// Failed makes an error about one URL.
func Failed(op string, at *url.URL, reason *ufs.Reason) error {
	return &fs.PathError{Op: op, Path: Mask(at.String()), Err: reason}
}

// Status is what a status means that is not a success.
func Status(x *Exchange) *ufs.Reason {
	reason := &ufs.Reason{Errno: syscall.EIO, Text: statusText(x.StatusCode), Object: true}
	switch code := x.StatusCode; {
	case code == http.StatusNotFound || code == http.StatusGone:
		reason.Errno = syscall.ENOENT
	case code == http.StatusUnauthorized || code == http.StatusForbidden || code == http.StatusUnavailableForLegalReasons:
		reason.Errno = syscall.EACCES
	case code == http.StatusPreconditionFailed:
		reason.Errno = syscall.ESTALE
	case code == http.StatusTooManyRequests:
		reason.Errno, reason.Temporary, reason.Busy, reason.Object = syscall.EAGAIN, true, true, false
	case code == http.StatusServiceUnavailable:
		reason.Temporary, reason.Busy, reason.Object = true, true, false
	case code == http.StatusRequestTimeout || code == http.StatusGatewayTimeout:
		reason.Errno, reason.Temporary, reason.Object = syscall.ETIMEDOUT, true, false
	case code == http.StatusBadGateway:
		reason.Temporary, reason.Object = true, false
	case code == http.StatusNotImplemented || code == http.StatusHTTPVersionNotSupported:
	case code >= 500 || code == http.StatusMisdirectedRequest || code == http.StatusTooEarly:
		reason.Temporary = true
	}
	if reason.Temporary {
		reason.RetryAfter = link.RetryAfter(x.Header, time.Now())
	}
	return reason
}

func statusText(code int) string {
	return fmt.Sprintf("the server answered %d %s", code, http.StatusText(code))
}

// Unanswered is the error of an exchange that brought no answer, or broke off.
func Unanswered(op string, at *url.URL, err error) error {
	var known *fs.PathError
	if errors.As(err, &known) {
		return err
	}
	path := Mask(at.String())
	if reason, ok := errors.AsType[*ufs.Reason](err); ok {
		return &fs.PathError{Op: op, Path: path, Err: reason}
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return ufs.Ended(op, path, err)
	}
	reason := &ufs.Reason{Errno: syscall.EIO, Text: err.Error(), Temporary: true}
	var (
		closed  *link.DeniedAddress
		away    *Strayed
		timeout net.Error
	)
	switch {
	case errors.As(err, &closed):
		reason = &ufs.Reason{Errno: syscall.EACCES, Text: closed.Error(), Source: true}
	case errors.As(err, &away):
		reason = &ufs.Reason{Errno: syscall.EACCES, Text: away.Error(), Object: true}
	case errors.As(err, &timeout) && timeout.Timeout():
		reason.Errno = syscall.ETIMEDOUT
	case errors.Is(err, errRedirects):
		reason.Temporary, reason.Object = false, true
	case isCertificate(err):
		reason.Temporary, reason.Source = false, true
	}
	return &fs.PathError{Op: op, Path: path, Err: reason}
}

// isCertificate reports an error of TLS that waiting does not mend.
func isCertificate(err error) bool {
	var (
		verification *tls.CertificateVerificationError
		unknown      x509.UnknownAuthorityError
		host         x509.HostnameError
		record       tls.RecordHeaderError
	)
	return errors.As(err, &verification) || errors.As(err, &unknown) || errors.As(err, &host) || errors.As(err, &record)
}

// Malformed is the error of an answer that breaks the protocol; another try may be served better.
func Malformed(op string, at *url.URL, text string) error {
	return Failed(op, at, &ufs.Reason{Errno: syscall.EIO, Text: text, Temporary: true})
}

// Strayed is a redirect that is not followed.
type Strayed struct {
	To     *url.URL // nil: to nothing that is a URL
	Why    string   // where it leads, as in "out of the mounted directory"
	Remedy string   // may be empty
}

func (s *Strayed) Error() string {
	if s.To == nil {
		return "redirected to nowhere"
	}
	text := "redirected " + s.Why + ", to " + Mask(s.To.String())
	if s.Remedy != "" {
		text += " (" + s.Remedy + ")"
	}
	return text
}

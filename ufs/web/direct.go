package web

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync"
	"syscall"
	"time"
	"unicode/utf8"

	"goosefs/ufs/link/fetch"
)

const maxInterim = 5 // answers of status 1xx before the real one

// direct sends requests without a body over plain HTTP/1.1, if there is no proxy in between; [http.Transport] does the rest.
// That has two goroutines for each connection, and hands every request and every answer from one to the next: for small files
// it takes more time than all else. Here, one goroutine writes, reads and puts the connection back.
type direct struct {
	dial   func(ctx context.Context, network, address string) (net.Conn, error)
	proxy  func(*http.Request) (*url.URL, error)
	places chan struct{} // one for each connection in use

	mu struct {
		sync.Mutex
		idle  []*connection // the last used one last
		sweep *time.Timer   // closes those that nobody uses; nil: there are none
	}
}

func newDirect(t *http.Transport, connections int) *direct {
	return &direct{dial: t.DialContext, proxy: t.Proxy, places: make(chan struct{}, connections)}
}

// connection is one to a server. It is used by one exchange at a time.
type connection struct {
	net.Conn
	address string
	in      *bufio.Reader
	out     *bufio.Writer
	since   time.Time // idle

	got  int64 // bytes of the answer at hand
	most int64 // that may come of it; 0: any
}

// Read implements io.Reader for in.
func (c *connection) Read(p []byte) (int, error) {
	if c.most > 0 && c.got >= c.most {
		return 0, fmt.Errorf("the header of the answer is longer than %d bytes", c.most)
	}
	n, err := c.Conn.Read(p)
	c.got += int64(n)
	return n, err
}

// RoundTrip implements http.RoundTripper.
func (d *direct) RoundTrip(r *http.Request) (*http.Response, error) {
	isASCII := !strings.ContainsFunc(r.URL.Host, func(c rune) bool { return c >= utf8.RuneSelf })
	if proxy, err := d.proxy(r); err != nil || proxy != nil || r.Body != nil || !isASCII {
		return nil, http.ErrSkipAltProtocol
	}
	ctx := r.Context()
	if trace := httptrace.ContextClientTrace(ctx); trace != nil && trace.GetConn != nil {
		trace.GetConn(r.URL.Host)
	}
	select {
	case d.places <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	// One that is idle is not counted: no other is made while there is one.
	answer, err := d.send(ctx, r)
	if err != nil {
		<-d.places
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		return nil, err
	}
	return answer, nil
}

// send sends a request over an idle connection or a new one, and reads the header of the answer.
func (d *direct) send(ctx context.Context, r *http.Request) (*http.Response, error) {
	address := r.URL.Host
	if r.URL.Port() == "" {
		address = strings.TrimSuffix(address, ":") + ":80"
	}
	alone := strings.EqualFold(r.Header.Get("Connection"), "close")
	for {
		var c *connection
		if !alone {
			c = d.take(address)
		}
		known := c != nil
		if !known {
			conn, err := d.dial(ctx, "tcp", address)
			if err != nil {
				return nil, err
			}
			c = &connection{Conn: conn, address: address}
			c.in, c.out = bufio.NewReaderSize(c, fetch.BufferSize), bufio.NewWriter(conn)
		}
		if trace := httptrace.ContextClientTrace(ctx); trace != nil && trace.GotConn != nil {
			trace.GotConn(httptrace.GotConnInfo{Conn: c.Conn, Reused: known})
		}
		// Whoever reads learns by the deadline that nobody waits any more.
		stop := context.AfterFunc(ctx, func() { c.SetDeadline(time.Unix(1, 0)) })
		answer, err := c.exchange(r)
		if err == nil {
			b := &body{ReadCloser: answer.Body, direct: d, c: c, stop: stop, again: !answer.Close && !alone}
			if answer.Body == http.NoBody {
				b.end(true)
			} else {
				answer.Body = b
			}
			return answer, nil
		}
		stop()
		c.Close()
		if !known || c.got > 0 || ctx.Err() != nil {
			return nil, err
		}
		// The server ended an idle connection just before the request came.
	}
}

// exchange writes a request, and reads the header of the answer.
func (c *connection) exchange(r *http.Request) (*http.Response, error) {
	c.got, c.most = 0, fetch.MaxHeader
	err := r.Write(c.out)
	if err == nil {
		err = c.out.Flush()
	}
	if err != nil {
		return nil, err
	}
	for range maxInterim {
		answer, err := http.ReadResponse(c.in, r)
		if err != nil {
			return nil, err
		}
		if answer.StatusCode >= 200 {
			c.most = 0
			return answer, nil
		}
	}
	return nil, errors.New("the server does not come to its answer")
}

// take returns an idle connection on which nothing has come since, neither bytes nor its end; nil: there is none.
func (d *direct) take(address string) *connection {
	for {
		d.mu.Lock()
		at := len(d.mu.idle) - 1
		for at >= 0 && d.mu.idle[at].address != address {
			at--
		}
		if at < 0 {
			d.mu.Unlock()
			return nil
		}
		c := d.mu.idle[at]
		d.mu.idle = append(d.mu.idle[:at], d.mu.idle[at+1:]...)
		d.mu.Unlock()
		if c.isQuiet() {
			return c
		}
		c.Close()
	}
}

// isQuiet looks whether there is anything to read.
func (c *connection) isQuiet() bool {
	s, ok := c.Conn.(syscall.Conn)
	if !ok || c.in.Buffered() > 0 {
		return false
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return false
	}
	var answer error
	err = raw.Read(func(fd uintptr) bool {
		var one [1]byte
		_, _, answer = syscall.Recvfrom(int(fd), one[:], syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
		return true
	})
	return err == nil && answer == syscall.EAGAIN
}

// put keeps a connection for the next request.
func (d *direct) put(c *connection) {
	c.since = time.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.idle = append(d.mu.idle, c)
	if d.mu.sweep == nil {
		d.mu.sweep = time.AfterFunc(fetch.IdleFor, func() { d.closeIdle(fetch.IdleFor) })
	}
}

// closeIdle closes the connections that nobody has used for so long.
func (d *direct) closeIdle(long time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := 0
	for n < len(d.mu.idle) && time.Since(d.mu.idle[n].since) >= long {
		d.mu.idle[n].Close()
		n++
	}
	d.mu.idle = append([]*connection(nil), d.mu.idle[n:]...)
	if d.mu.sweep != nil {
		d.mu.sweep.Stop()
		d.mu.sweep = nil
	}
	if len(d.mu.idle) > 0 {
		d.mu.sweep = time.AfterFunc(fetch.IdleFor, func() { d.closeIdle(fetch.IdleFor) })
	}
}

// body is that of an answer. When it has been read to its end, its connection is free for the next request.
type body struct {
	io.ReadCloser
	direct *direct
	c      *connection
	stop   func() bool // ends the context's hold on the connection; false: it has used it
	again  bool        // the connection may be used again
	over   error       // what further reads return
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (int, error) {
	if b.over != nil {
		return 0, b.over
	}
	n, err := b.ReadCloser.Read(p)
	if err != nil {
		b.over = err
		b.end(err == io.EOF)
	}
	return n, err
}

// Close implements io.Closer. What is left of the answer is not read.
func (b *body) Close() error {
	if b.over == nil {
		b.over = http.ErrBodyReadAfterClose
		b.end(false)
	}
	return nil
}

// end gives the connection back, or closes it.
func (b *body) end(whole bool) {
	if b.stop() && whole && b.again && b.c.in.Buffered() == 0 {
		b.direct.put(b.c)
	} else {
		b.c.Close()
	}
	<-b.direct.places
}

// Package objecttest has the tests that every kind of object store passes beside the suite in ufstest: what a store or a network
// can do wrong, done by a proxy before a server that does it right.
package objecttest

import (
	"bytes"
	"compress/gzip"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"
)

// Fault is one way to spoil an answer. It returns false for a request that it leaves alone.
type Fault func(r *http.Response) bool

// Proxy passes requests on to a server and spoils answers by plan.
type Proxy struct {
	Port string
	mu   struct {
		sync.Mutex
		fault Fault
		left  int // answers still to spoil; -1: all
		hits  int
	}
}

// Start starts a proxy before the server at target, host:port, that ends with the test.
func Start(t testing.TB, target string) *Proxy {
	p := &Proxy{}
	server := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: target})
			r.Out.Host = r.In.Host // it is signed
		},
		ModifyResponse: func(r *http.Response) error {
			p.spoil(r)
			return nil
		},
		ErrorLog: quiet(),
	})
	t.Cleanup(server.Close)
	_, p.Port, _ = net.SplitHostPort(strings.TrimPrefix(server.URL, "http://"))
	return p
}

// Plan has the next answers spoiled that a fault fits: as many as times says, or all if it is negative.
func (p *Proxy) Plan(times int, fault Fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.fault, p.mu.left, p.mu.hits = fault, times, 0
}

// Hits is how many answers the last plan spoiled.
func (p *Proxy) Hits() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.hits
}

func (p *Proxy) spoil(r *http.Response) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.left != 0 && p.mu.fault != nil && p.mu.fault(r) {
		p.mu.left--
		p.mu.hits++
	}
}

// On is a fault of the requests of one method that a test accepts.
func On(method string, fits func(*http.Request) bool, spoil func(*http.Response)) Fault {
	return func(r *http.Response) bool {
		if r.Request.Method != method || !fits(r.Request) {
			return false
		}
		spoil(r)
		return true
	}
}

// Object, Listing and Completion tell requests apart.
func Object(r *http.Request) bool { return !r.URL.Query().Has("prefix") }

// Listing is a request for keys.
func Listing(r *http.Request) bool { return r.URL.Query().Has("prefix") }

// Completion ends an upload.
func Completion(r *http.Request) bool { return r.URL.Query().Has("uploadId") }

// Status answers with an error of the store's.
func Status(status int, code string) func(*http.Response) {
	return func(r *http.Response) {
		replace(r, []byte("<Error><Code>"+code+"</Code><Message>as planned</Message><RequestId>test</RequestId></Error>"))
		r.StatusCode = status
		r.Header.Set("Content-Type", "application/xml")
		r.Header.Del("Content-Range")
	}
}

// Page answers with a page for people, as proxies do.
func Page(status int) func(*http.Response) {
	return func(r *http.Response) {
		r.Header = http.Header{"Content-Type": {"text/html"}}
		replace(r, []byte("<html><body>not here</body></html>"))
		r.StatusCode = status
	}
}

// Lose breaks off the connection before the answer.
func Lose(r *http.Response) {
	r.Header = http.Header{"Content-Length": {"100"}}
	r.ContentLength = 100
	r.Body.Close()
	r.Body = io.NopCloser(strings.NewReader(""))
}

// Header sets a header of the answer, or takes it out.
func Header(name, value string) func(*http.Response) {
	return func(r *http.Response) {
		if r.Header.Set(name, value); value == "" {
			r.Header.Del(name)
		}
	}
}

// Cut ends the body early.
func Cut(after int64) func(*http.Response) {
	return func(r *http.Response) {
		r.Body = struct {
			io.Reader
			io.Closer
		}{io.LimitReader(r.Body, after), r.Body}
	}
}

// Longer sends more than was announced.
func Longer(by int) func(*http.Response) {
	return func(r *http.Response) {
		r.Body = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(r.Body, bytes.NewReader(make([]byte, by))), r.Body}
		unmeasured(r)
	}
}

// Compressed sends what nobody asked to be compressed so, as some proxies do.
func Compressed(r *http.Response) {
	plain, _ := io.ReadAll(r.Body)
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	w.Write(plain)
	w.Close()
	replace(r, packed.Bytes())
	unmeasured(r)
	r.Header.Set("ETag", "W/"+r.Header.Get("ETag"))
	r.Header.Set("Content-Encoding", "gzip")
}

// unmeasured leaves out how long the body is.
func unmeasured(r *http.Response) {
	r.ContentLength = -1
	r.Header.Del("Content-Length")
}

// Whole answers a range with all of an object.
func Whole(data []byte) func(*http.Response) {
	return func(r *http.Response) {
		replace(r, data)
		r.StatusCode = http.StatusOK
		r.Header.Del("Content-Range")
	}
}

// Stall sends some bytes and then nothing, until the client goes away.
func Stall(after int64) func(*http.Response) {
	return func(r *http.Response) {
		if 0 <= r.ContentLength && r.ContentLength < after {
			return // it ends before
		}
		body := r.Body
		r.Body = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(io.LimitReader(body, after), silent{r.Request}), body}
	}
}

type silent struct{ r *http.Request }

// Read implements io.Reader.
func (s silent) Read([]byte) (int, error) {
	<-s.r.Context().Done()
	return 0, s.r.Context().Err()
}

func replace(r *http.Response, body []byte) {
	r.Body.Close()
	r.Body = io.NopCloser(bytes.NewReader(body))
	r.ContentLength = int64(len(body))
	r.Header.Del("Content-Length")
}

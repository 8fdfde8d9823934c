package web

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// connections is a server that answers each request by what answer writes: the how many-eth it is of the connection with a number.
// After false it closes the connection.
type connections struct {
	url  string
	made atomic.Int32
}

func accept(t *testing.T, answer func(w net.Conn, r *http.Request, connection, request int) (more bool)) *connections {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &connections{url: "http://" + l.Addr().String() + "/"}
	var all sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(func() {
		cancel()
		l.Close()
		all.Wait()
	})
	all.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			n := int(s.made.Add(1))
			all.Go(func() {
				defer context.AfterFunc(ctx, func() { c.Close() })()
				defer c.Close()
				in := bufio.NewReader(c)
				for i := 1; ; i++ {
					r, err := http.ReadRequest(in)
					if err != nil || !answer(c, r, n, i) {
						return
					}
				}
			})
		}
	})
	return s
}

// say answers with a text.
func say(w net.Conn, text string) {
	fmt.Fprintf(w, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(text), text)
}

// client is a transport as a mount has it, with so many connections.
func client(t *testing.T, most int) (*http.Transport, *direct) {
	o := Options{}.withDefaults()
	o.Limits.Connections = most
	both := newTransport(&url.URL{}, o).Base.(pools)
	transport, d := both.Transport, both.direct
	t.Cleanup(func() {
		d.closeIdle(0)
		if len(d.places) > 0 {
			t.Errorf("%d connections are still in use", len(d.places))
		}
	})
	return transport, d
}

// ask returns the text of an answer.
func ask(ctx context.Context, t http.RoundTripper, method, url string) (string, error) {
	r, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return "", err
	}
	answer, err := t.RoundTrip(r)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	return string(text), err
}

// TestConnectionsAreUsedAgain, but not those on which something else than an answer came.
func TestConnectionsAreUsedAgain(t *testing.T) {
	for _, c := range []struct {
		what   string
		answer func(w net.Conn, r *http.Request, connection, request int) bool
		made   int32
	}{
		{"a good server", func(w net.Conn, r *http.Request, _, _ int) bool { say(w, r.URL.Path); return true }, 1},
		{"one with hints before its answer", func(w net.Conn, r *http.Request, _, _ int) bool {
			io.WriteString(w, "HTTP/1.1 103 Early Hints\r\nLink: </style.css>\r\n\r\n")
			say(w, r.URL.Path)
			return true
		}, 1},
		{"one that closes without a word", func(w net.Conn, r *http.Request, _, _ int) bool { say(w, r.URL.Path); return false }, 6},
		{"one that closes when the next request comes", func(w net.Conn, r *http.Request, _, request int) bool {
			if request == 1 {
				say(w, r.URL.Path)
			}
			return request == 1
		}, 6},
		{"one that says that it will close", func(w net.Conn, r *http.Request, _, _ int) bool {
			fmt.Fprintf(w, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n%s", r.URL.Path)
			return false
		}, 6},
		{"one that answers twice", func(w net.Conn, r *http.Request, _, _ int) bool {
			text := fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(r.URL.Path), r.URL.Path)
			io.WriteString(w, text+text)
			return true
		}, 6},
		{"one that sends parts", func(w net.Conn, r *http.Request, _, _ int) bool {
			fmt.Fprintf(w, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", len(r.URL.Path), r.URL.Path)
			return true
		}, 1},
	} {
		t.Run(c.what, func(t *testing.T) {
			s := accept(t, c.answer)
			transport, d := client(t, 1)
			for i := range 6 {
				want := fmt.Sprintf("/%d", i)
				if got, err := ask(t.Context(), transport, "GET", s.url+want[1:]); got != want || err != nil {
					t.Fatalf("%q, %v, want %q", got, err, want)
				}
			}
			if n := s.made.Load(); n != c.made {
				t.Errorf("%d connections, want %d", n, c.made)
			}
			d.closeIdle(0)
			if len(d.mu.idle) > 0 || d.mu.sweep != nil {
				t.Error("connections are kept")
			}
		})
	}
}

// TestConnectionsAreLimited, and given back whatever becomes of their answers.
func TestConnectionsAreLimited(t *testing.T) {
	s := accept(t, func(w net.Conn, r *http.Request, _, _ int) bool {
		switch r.URL.Path {
		case "/silent":
			w.Read(make([]byte, 1)) // until the client goes away
			return false
		case "/broken":
			io.WriteString(w, "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nhalf")
			return false
		case "/long":
			for range 300 {
				io.WriteString(w, "X-Long: "+strings.Repeat("x", 1024)+"\r\n")
			}
			return false
		case "/header":
			io.WriteString(w, "HTTP/1.1 200 OK\r\n")
			for range 300 {
				if _, err := io.WriteString(w, "X-Long: "+strings.Repeat("x", 1024)+"\r\n"); err != nil {
					break
				}
			}
			return false
		}
		say(w, r.URL.Path)
		return true
	})
	transport, d := client(t, 3)
	var open, tooMany atomic.Int32
	dial := d.dial
	d.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		if open.Add(1) > 3 {
			tooMany.Add(1)
		}
		return &counted{TCPConn: c.(*net.TCPConn), open: &open}, nil
	}
	var all sync.WaitGroup
	for i := range 60 {
		all.Go(func() {
			path := []string{"good", "silent", "broken", "long", "header", "good"}[i%6]
			ctx := t.Context()
			if path == "silent" {
				short, cancel := context.WithTimeout(ctx, 5*time.Millisecond)
				defer cancel()
				ctx = short
			}
			text, err := ask(ctx, transport, "GET", s.url+path)
			if path == "good" && (err != nil || text != "/good") || path != "good" && err == nil {
				t.Errorf("%s: %q, %v", path, text, err)
			}
			// A dial that meets the deadline has an error of its own.
			if path == "silent" && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("%s: %v", path, err)
			}
		})
	}
	all.Wait()
	if n := tooMany.Load(); n > 0 {
		t.Errorf("%d times there were more than 3 connections", n)
	}
}

// counted is a connection that is counted while it is open.
type counted struct {
	*net.TCPConn
	open   *atomic.Int32
	closed sync.Once
}

func (c *counted) Close() error {
	c.closed.Do(func() { c.open.Add(-1) })
	return c.TCPConn.Close()
}

// TestAnswerLeftUnread: its connection has bytes of it yet, and is not used again.
func TestAnswerLeftUnread(t *testing.T) {
	s := accept(t, func(w net.Conn, r *http.Request, _, _ int) bool {
		say(w, strings.Repeat(r.URL.Path, 1000))
		return true
	})
	transport, _ := client(t, 1)
	for i := range 3 {
		r, err := http.NewRequestWithContext(t.Context(), "GET", s.url+fmt.Sprint(i), nil)
		if err != nil {
			t.Fatal(err)
		}
		answer, err := transport.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		p := make([]byte, 2)
		if _, err := io.ReadFull(answer.Body, p); err != nil || string(p) != fmt.Sprintf("/%d", i) {
			t.Errorf("%q, %v", p, err)
		}
		answer.Body.Close()
		answer.Body.Close()
		if _, err := answer.Body.Read(p); err == nil {
			t.Error("read after the end")
		}
	}
	if n := s.made.Load(); n != 3 {
		t.Errorf("%d connections", n)
	}
}

package wire

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestHosts(t *testing.T) {
	hosts := map[string]string{"master-0": "127.0.0.2", "w": "::1"}
	if got := FormatHosts(hosts); got != "master-0=127.0.0.2,w=::1" {
		t.Errorf("written as %q", got)
	}
	n := TCP{Hosts: hosts}
	for addr, want := range map[string]string{
		"master-0:9200": "127.0.0.2:9200", "w:1": "[::1]:1", "other:1": "other:1", "no port": "no port",
	} {
		if got := n.Resolve(addr); got != want {
			t.Errorf("%s is at %s, want %s", addr, got, want)
		}
	}
}

// Over sockets the table leads to the listener.
func TestTCP(t *testing.T) {
	n := TCP{Hosts: map[string]string{"here": "127.0.0.1"}, Timeout: time.Second}
	l, err := n.Listen("here:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	c, err := n.Dial(t.Context(), "here:"+port)
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
	if _, err := n.Listen("here:" + port); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("a second listener: %v", err)
	}
}

// A host whose name leads to loopback only, as on Debian, is reached by others all the same.
func TestListenOnOwnName(t *testing.T) {
	known := map[string][]string{
		"debian": {"127.0.1.1"}, "both": {"127.0.0.1", "::1"}, "localhost": {"127.0.0.1"}, "ip6-loopback": {"::1"}, "mixed": {"127.0.1.1", "192.0.2.1"},
	}
	var said bytes.Buffer
	n := TCP{Hosts: map[string]string{"table": "127.0.0.1"}, Log: slog.New(slog.NewTextHandler(&said, nil))}
	n.lookup = func(_ context.Context, host string) (ips []net.IPAddr, err error) {
		for _, ip := range known[host] {
			ips = append(ips, net.IPAddr{IP: net.ParseIP(ip)})
		}
		if ips == nil {
			err = &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
		}
		return ips, err
	}
	for host, want := range map[string]bool{
		"debian": true, "both": true, "localhost": false, "ip6-loopback": false, "mixed": false, "unknown": false, "127.0.1.1": false, "::1": false, "": false,
	} {
		if got := n.onlyLoopback(host); got != want {
			t.Errorf("%q has only loopback addresses: %v", host, got)
		}
	}
	for host, every := range map[string]bool{"debian": true, "table": false, "127.0.0.1": false} {
		said.Reset()
		l, err := n.Listen(host + ":0")
		if err != nil {
			t.Fatal(err)
		}
		l.Close()
		if got := l.Addr().(*net.TCPAddr).IP.IsUnspecified(); got != every {
			t.Errorf("%s: it listens on %s", host, l.Addr())
		}
		if got := strings.Contains(said.String(), "name="+host); got != every {
			t.Errorf("%s: the log says %q", host, &said)
		}
	}
}

func TestUnixConnects(t *testing.T) {
	for name, c := range map[string]struct{ folder, listen string }{
		"one host":            {"s", "a:1"},
		"every host":          {"s", ":1"},
		"every address":       {"s", "0.0.0.0:1"},
		"a path of 200 bytes": {strings.Repeat("s", 200), "a:1"},
	} {
		t.Run(name, func(t *testing.T) {
			n := Unix{Dir: filepath.Join(t.TempDir(), c.folder)}
			if _, err := n.Dial(t.Context(), "a:1"); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("before anybody listens: %v", err)
			}
			l, err := n.Listen(c.listen)
			if err != nil {
				t.Fatal(err)
			}
			go func() {
				for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
					conn.Write([]byte("hello"))
					conn.Close()
				}
			}()
			if _, err := n.Listen(c.listen); !errors.Is(err, syscall.EADDRINUSE) {
				t.Errorf("a second listener: %v", err)
			}
			conn, err := n.Dial(t.Context(), "a:1")
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if got, err := io.ReadAll(conn); string(got) != "hello" || err != nil {
				t.Errorf("read %q, %v", got, err)
			}
			if _, err := n.Dial(t.Context(), "a:2"); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("another port: %v", err)
			}
			l.Close()
			if left, err := os.ReadDir(n.Dir); len(left) > 0 || err != nil {
				t.Errorf("left %v, %v", left, err)
			}
		})
	}
}

func TestUnixReplacesOnlyDeadSockets(t *testing.T) {
	n := Unix{Dir: filepath.Join(t.TempDir(), "s")}
	dead, err := n.Listen("a:1")
	if err != nil {
		t.Fatal(err)
	}
	dead.(unixListener).Listener.(*net.UnixListener).Close()
	l, err := n.Listen("a:1")
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
	if err := os.WriteFile(filepath.Join(n.Dir, "a:1"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := n.Listen("a:1"); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("over a file: %v", err)
	}
}

func TestUnixStaysPrivate(t *testing.T) {
	top := t.TempDir()
	open, link, private := filepath.Join(top, "open"), filepath.Join(top, "link"), filepath.Join(top, "private")
	if err := errors.Join(os.Mkdir(open, 0o700), os.Chmod(open, 0o710), os.Mkdir(private, 0o700), os.Symlink(private, link)); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{open, link} {
		if _, err := (Unix{Dir: dir}).Listen("a:1"); err == nil || !strings.Contains(err.Error(), "is not private") {
			t.Errorf("%s: %v", dir, err)
		}
	}
	for _, addr := range []string{"../a:1", "a"} {
		if _, err := (Unix{Dir: private}).Listen(addr); !errors.Is(err, syscall.EINVAL) {
			t.Errorf("listen at %s: %v", addr, err)
		}
		if _, err := (Unix{Dir: private}).Dial(t.Context(), addr); !errors.Is(err, syscall.EINVAL) {
			t.Errorf("dial %s: %v", addr, err)
		}
	}
}

package wire

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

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

package roles

import (
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/conf"
	"goosefs/test/wait"
)

// serviceManager listens as systemd does, and gives what it is told but for the watchdog.
func serviceManager(t *testing.T) (told func() string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	t.Setenv("NOTIFY_SOCKET", path)
	return func() string {
		t.Helper()
		buf := make([]byte, 4096)
		for {
			conn.SetReadDeadline(time.Now().Add(wait.Limit))
			n, err := conn.Read(buf)
			if err != nil {
				t.Error(err)
				return ""
			}
			if first, _, _ := strings.Cut(string(buf[:n]), "\n"); first != "WATCHDOG=1" {
				return first
			}
		}
	}
}

// A service manager hears in this order that a service waits, does its job, reads its configuration again, and stops. Before
// it does its job, a reload is not mentioned: its end would say that the service is ready.
func TestServiceManagerIsTold(t *testing.T) {
	told := serviceManager(t)
	t.Setenv("GOOSEFS_CONF_DIR", t.TempDir())
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	works := make(chan struct{})
	var text lines
	over := make(chan error, 1)
	go func() {
		over <- Env{}.run(ctx, conf.RoleWorker, &text, func(context.Context, *conf.Conf, *slog.Logger) (service, error) {
			return service{ready: func() {}, stop: func() error { return nil }, does: duty{needs: "a master", await: func(ctx context.Context) error {
				select {
				case <-works:
				case <-ctx.Done():
				}
				return ctx.Err()
			}}}, nil
		})
	}()
	expect := func(want string) {
		t.Helper()
		if got := told(); got != want {
			t.Errorf("told %q, want %q", got, want)
		}
	}
	expect("STATUS=waiting for a master")
	kill(t, syscall.SIGHUP)
	for end := time.Now().Add(wait.Limit); !strings.Contains(text.String(), "reloaded"); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("not reloaded")
		}
	}
	close(works)
	expect("READY=1")
	kill(t, syscall.SIGHUP)
	expect("RELOADING=1")
	expect("READY=1")
	cancel()
	expect("STOPPING=1")
	if err := <-over; err != nil {
		t.Error(err)
	}
}

// A service that stops before it does its job was never ready.
func TestStoppedBeforeItWasReady(t *testing.T) {
	told := serviceManager(t)
	_, err := runService(t, t.Context(), func(context.Context) (service, error) {
		kill(t, syscall.SIGTERM)
		return service{stop: func() error { return nil }, does: duty{needs: "a master", await: func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		}}}, nil
	})
	if err != nil {
		t.Error(err)
	}
	for got := told(); got != "STOPPING=1"; got = told() {
		if got != "STATUS=waiting for a master" {
			t.Fatalf("told %q", got)
		}
	}
}

// A service manager that is gone is a line in the log, and no reason to end.
func TestLostServiceManager(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", filepath.Join(t.TempDir(), "gone"))
	log, err := runService(t, t.Context(), func(context.Context) (service, error) {
		ended := make(chan struct{})
		time.AfterFunc(0, func() { close(ended) })
		return service{ended: ended, err: func() error { return nil }, does: duty{needs: "x", await: func(context.Context) error { return nil }}}, nil
	})
	if err != nil || !strings.Contains(log, "cannot tell the service manager") {
		t.Errorf("%v, log %q", err, log)
	}
}

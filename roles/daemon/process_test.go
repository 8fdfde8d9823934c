package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/conf"
	"goosefs/test/program"
	"goosefs/test/wait"
)

// runService runs a service with a configuration of its own, and returns the log.
func runService(t *testing.T, ctx context.Context, start func(context.Context) (Service, error)) (string, error) {
	t.Helper()
	t.Setenv("GOOSEFS_CONF_DIR", t.TempDir())
	var log program.Output
	err := Env{Version: "test"}.Run(ctx, conf.RoleWorker, &log, func(ctx context.Context, _ *conf.Conf, log *slog.Logger) (Service, error) {
		s, err := start(ctx)
		s.Ready = LogReady(Env{Version: "test"}, log, "service", "port", 7)
		return s, err
	})
	return log.String(), err
}

func TestProcessThatCannotStart(t *testing.T) {
	log, err := runService(t, t.Context(), func(context.Context) (Service, error) { return Service{}, io.ErrUnexpectedEOF })
	if !errors.Is(err, io.ErrUnexpectedEOF) || strings.Contains(log, "is up") {
		t.Errorf("%v, log %q", err, log)
	}
}

func TestProcessWhoseServiceFails(t *testing.T) {
	ended := make(chan struct{})
	close(ended)
	log, err := runService(t, t.Context(), func(context.Context) (Service, error) {
		return Service{Ended: ended, Err: func() error { return syscall.EIO }}, nil
	})
	if !errors.Is(err, syscall.EIO) || !strings.Contains(log, `msg="service is up" facts.version=test facts.port=7 facts.pid=`) {
		t.Errorf("%v, log %q", err, log)
	}
}

// A process that is told to stop stops its service, and reports what that returns.
func TestProcessThatIsStopped(t *testing.T) {
	log, err := runService(t, t.Context(), func(ctx context.Context) (Service, error) {
		kill(t, syscall.SIGTERM)
		<-ctx.Done()
		return Service{Stop: func() error { return syscall.ENOSPC }}, nil
	})
	if !errors.Is(err, syscall.ENOSPC) || strings.Contains(log, "is up") || !strings.Contains(log, "stopping") {
		t.Errorf("%v, log %q", err, log)
	}
}

// A second signal ends a process whose service does not stop.
func TestProcessThatIsStoppedTwice(t *testing.T) {
	release := make(chan struct{})
	defer close(release)
	_, err := runService(t, t.Context(), func(ctx context.Context) (Service, error) {
		kill(t, syscall.SIGTERM)
		<-ctx.Done()
		return Service{Stop: func() error {
			time.Sleep(2 * sameSignal)
			kill(t, syscall.SIGTERM)
			<-release
			return nil
		}}, nil
	})
	if !errors.Is(err, ErrSecondSignal) {
		t.Error(err)
	}
}

// SIGHUP, which logrotate and systemd send, takes over what can change in a running process, names the rest, and ends nothing. A
// configuration with a mistake changes nothing.
func TestHangup(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("GOOSEFS_CONF_DIR", dir)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var text program.Output
	hangup := func(properties string, want ...string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, "goosefs-site.properties"), []byte(properties), 0o600); err != nil {
			t.Error(err)
		}
		before := len(text.String())
		kill(t, syscall.SIGHUP)
		var said string
		for end := time.Now().Add(wait.Limit); !strings.Contains(said, "the configuration"); time.Sleep(time.Millisecond) {
			if said = text.String()[before:]; time.Now().After(end) {
				t.Errorf("logged %q", said)
				return
			}
		}
		for _, w := range want {
			if !strings.Contains(said, w) {
				t.Errorf("logged %q, want %q", said, w)
			}
		}
	}
	var taken []string
	refuse := false
	reload := func(c *conf.Conf) error {
		if refuse {
			return syscall.EACCES
		}
		taken = append(taken, c.String("goosefs.worker.ramdisk.size"))
		return nil
	}
	err := Env{}.Run(ctx, conf.RoleWorker, &text, func(_ context.Context, _ *conf.Conf, log *slog.Logger) (Service, error) {
		hangup("goosefs.worker.ramdisk.size=2GB", "goosefs.worker.ramdisk.size=2GB") // during the start
		return Service{Reload: reload, Stop: func() error { return nil }, Ready: func() {
			log.Debug("hidden")
			hangup("goosefs.worker.ramdisk.size=3GB\ngoosefs.logs.level=DEBUG\ngoosefs.worker.rpc.port=7", "level=WARN", "level=DEBUG was=INFO",
				`changed="[goosefs.logs.level=DEBUG goosefs.worker.ramdisk.size=3GB]" restart=[goosefs.worker.rpc.port]`)
			log.Debug("shown")
			hangup("goosefs.logs.level=LOUD\ngoosefs.worker.ramdisk.size=4GB", "cannot reload the configuration", "LOUD")
			refuse = true
			hangup("goosefs.logs.level=ERROR", "cannot reload the configuration", "permission denied")
			log.Debug("shown, too")
			refuse = false
			hangup("goosefs.logs.level=ERROR", "level=ERROR was=DEBUG")
			cancel()
		}}, nil
	})
	if log := text.String(); err != nil || strings.Contains(log, "hidden") || !strings.Contains(log, "msg=shown") || !strings.Contains(log, "shown, too") {
		t.Errorf("%v, log %q", err, log)
	}
	if got := strings.Join(taken, " "); got != "2GB 3GB 1GB" {
		t.Errorf("the service took over %s", got)
	}
}

const pipeChild = "GOOSEFS_ROLES_TEST_PIPE"

// A process whose stderr nobody reads any more goes on, and stops in order.
func TestLostReaderOfTheLog(t *testing.T) {
	if os.Getenv(pipeChild) != "" {
		err := Env{}.Run(t.Context(), conf.RoleWorker, os.Stderr, func(_ context.Context, _ *conf.Conf, log *slog.Logger) (Service, error) {
			ended := make(chan struct{})
			close(ended)
			return Service{Ended: ended, Err: func() error { return nil }, Ready: func() { log.Info("nobody reads this") }}, nil
		})
		fmt.Println("ended with", err)
		return
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	r.Close()
	defer w.Close()
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), pipeChild+"=1", "GOOSEFS_CONF_DIR="+t.TempDir())
	cmd.Stderr = w
	if out, err := cmd.Output(); err != nil || !strings.Contains(string(out), "ended with <nil>") {
		t.Errorf("%v, %s", err, out)
	}
}

func kill(t *testing.T, s syscall.Signal) {
	t.Helper()
	if err := syscall.Kill(syscall.Getpid(), s); err != nil {
		t.Error(err)
	}
}

func TestExitCode(t *testing.T) {
	if err := Exit(nil); err != nil {
		t.Errorf("no error exits with %v", err)
	}
	var coder interface{ ExitCode() int }
	if err := Exit(errors.New("failed\n")); !errors.As(err, &coder) || coder.ExitCode() != 1 || err.Error() != "failed" {
		t.Errorf("an error exits with %v", err)
	}
}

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
	var text program.Output
	over := make(chan error, 1)
	go func() {
		over <- Env{}.Run(ctx, conf.RoleWorker, &text, func(context.Context, *conf.Conf, *slog.Logger) (Service, error) {
			return Service{Ready: func() {}, Stop: func() error { return nil }, Does: Duty{Needs: "a master", Await: func(ctx context.Context) error {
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
	_, err := runService(t, t.Context(), func(context.Context) (Service, error) {
		kill(t, syscall.SIGTERM)
		return Service{Stop: func() error { return nil }, Does: Duty{Needs: "a master", Await: func(ctx context.Context) error {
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
	log, err := runService(t, t.Context(), func(context.Context) (Service, error) {
		ended := make(chan struct{})
		time.AfterFunc(0, func() { close(ended) })
		return Service{Ended: ended, Err: func() error { return nil }, Does: Duty{Needs: "x", Await: func(context.Context) error { return nil }}}, nil
	})
	if err != nil || !strings.Contains(log, "cannot tell the service manager") {
		t.Errorf("%v, log %q", err, log)
	}
}

package daemon

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// manager listens as systemd does.
func manager(t *testing.T) (path string, next func() string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return path, func() string {
		t.Helper()
		conn.SetReadDeadline(time.Now().Add(wait.Limit))
		buf := make([]byte, 4096)
		n, err := conn.Read(buf)
		if err != nil {
			t.Fatal(err)
		}
		return string(buf[:n])
	}
}

func env(pairs map[string]string) func(string) string {
	return func(name string) string { return pairs[name] }
}

func TestMessages(t *testing.T) {
	path, next := manager(t)
	m := ManagerFromEnv(env(map[string]string{"NOTIFY_SOCKET": path}), 7)
	for _, c := range []struct {
		send func() error
		want string
	}{
		{func() error { return m.Waiting("a leader") }, `^STATUS=waiting for a leader$`},
		{m.Ready, `^READY=1\nSTATUS=serving$`},
		{m.Reloading, `^RELOADING=1\nMONOTONIC_USEC=\d+$`},
		{m.Stopping, `^STOPPING=1\nSTATUS=stopping$`},
	} {
		if err := c.send(); err != nil {
			t.Fatal(err)
		}
		if got := next(); !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("sent %q, want %s", got, c.want)
		}
	}
}

func TestNoManager(t *testing.T) {
	if err := (Manager{}).Ready(); err != nil {
		t.Error(err)
	}
	if err := ManagerFromEnv(env(map[string]string{"NOTIFY_SOCKET": filepath.Join(t.TempDir(), "gone")}), 7).Ready(); err == nil {
		t.Error("nobody listens, and no error")
	}
	Manager{watchdog: time.Nanosecond}.Watch(t.Context(), func() { t.Error("asked, though nobody wants to know") })
}

// Children inherit the variables, and are not the process that is watched.
func TestWatchdogIsForOneProcess(t *testing.T) {
	variables := map[string]string{"NOTIFY_SOCKET": "/x", "WATCHDOG_USEC": "3000000", "WATCHDOG_PID": "7"}
	for pid, want := range map[int]time.Duration{7: 3 * time.Second, 8: 0} {
		if m := ManagerFromEnv(env(variables), pid); m.watchdog != want {
			t.Errorf("process %d: %s, want %s", pid, m.watchdog, want)
		}
	}
	variables["WATCHDOG_PID"], variables["WATCHDOG_USEC"] = "", "soon"
	if m := ManagerFromEnv(env(variables), 8); m.watchdog != 0 {
		t.Errorf("a time that is none counts as %s", m.watchdog)
	}
}

// A process that is stuck is not said to live.
func TestWatchdogIsSilentWhileStuck(t *testing.T) {
	path, next := manager(t)
	m := Manager{socket: path, watchdog: 3 * time.Millisecond}
	ctx, cancel := context.WithCancel(t.Context())
	calls, stuck, over := 0, make(chan struct{}), make(chan struct{})
	release := make(chan struct{})
	go func() {
		defer close(over)
		m.Watch(ctx, func() {
			if calls++; calls == 3 {
				close(stuck)
				<-release
			}
		})
	}()
	<-stuck
	for range 2 {
		if got := next(); got != "WATCHDOG=1" {
			t.Errorf("sent %q", got)
		}
	}
	if err := m.Ready(); err != nil { // nothing came before it: the queue keeps the order
		t.Fatal(err)
	}
	if got := next(); got != "READY=1\nSTATUS=serving" {
		t.Errorf("a stuck process sent %q", got)
	}
	cancel()
	close(release)
	<-over
}

// queued is how long the next message at the relay's socket is; 0 if it has read all.
func queued(t *testing.T, r *NotifyRelay) (n int) {
	raw, err := r.conn.SyscallConn()
	if err == nil {
		raw.Control(func(fd uintptr) { n, err = unix.IoctlGetInt(int(fd), unix.SIOCINQ) })
	}
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func TestRelayHearsOnlyItsUser(t *testing.T) {
	for user, want := range map[int]bool{os.Getuid(): true, os.Getuid() + 1: false} {
		r, err := Manager{}.NewRelay()
		if err != nil {
			t.Fatal(err)
		}
		r.user = user
		if err := (Manager{socket: r.conn.LocalAddr().String()}).Ready(); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			r.Run(ctx, func() bool { return false })
		}()
		for queued(t, r) > 0 {
			time.Sleep(time.Millisecond)
		}
		stop()
		<-ended
		heard := false
		select {
		case <-r.Ready():
			heard = true
		default:
		}
		if heard != want {
			t.Errorf("a relay for user %d has heard user %d: %v", user, os.Getuid(), heard)
		}
	}
}

func TestPauseIsNoSilence(t *testing.T) {
	r := &NotifyRelay{began: time.Now().Add(-10 * time.Hour), within: time.Hour}
	r.heard.Store(1)
	if r.Excuse(5 * time.Hour); !r.Silent() {
		t.Error("a short pause excuses a long silence")
	}
	if r.Excuse(5 * time.Hour); r.Silent() {
		t.Error("silent, although it was paused all the time")
	}
}

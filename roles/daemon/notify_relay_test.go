package daemon

import (
	"context"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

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

package up

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/program"
)

func parked(context.Context) error {
	return &client.StuckError{Path: "/", Left: client.Backlog{Mounts: []client.MountBacklog{{Changes: 2, Parked: 1, Reason: "a conflict"}}}}
}

// stopWithPending runs `up --once` with changes pending at its end, and returns what it said.
func stopWithPending(t *testing.T, dir string, signals chan os.Signal, drain func(context.Context) error) string {
	var said program.Output
	o := fakeOptions(dir, &said)
	o.Once, o.Read, o.Signals = true, 0, signals
	dial := o.seams.dial
	o.seams.dial = func(masters []string, hosts map[string]string) (cluster, error) {
		c, err := dial(masters, hosts)
		c.(*fakeCluster).drain = drain
		return c, err
	}
	if err := run(t.Context(), o); err != nil {
		t.Fatalf("%v\n%s", err, said.String())
	}
	return said.String()
}

func TestStopWaitsBetweenMountAndWorkers(t *testing.T) {
	dir := t.TempDir()
	said := stopWithPending(t, dir, nil, func(ctx context.Context) error {
		if stops, _ := os.ReadFile(filepath.Join(dir, "stops")); string(stops) != "fuse\n" {
			t.Errorf("it waits when these have stopped: %q", stops)
		}
		return parked(ctx)
	})
	for _, want := range []string{"waiting for the under file system: 2 change(s), 1.0 MiB left", "a conflict", "keep " + dir} {
		if !strings.Contains(said, want) {
			t.Errorf("no %q in\n%s", want, said)
		}
	}
}

func TestSignalsEndTheWait(t *testing.T) {
	for _, sent := range [][]os.Signal{{noWaitSignal}, {syscall.SIGINT, syscall.SIGINT}} {
		signals := make(chan os.Signal, 2)
		said := stopWithPending(t, t.TempDir(), signals, func(ctx context.Context) error {
			for _, s := range sent {
				signals <- s
			}
			<-ctx.Done()
			return ctx.Err()
		})
		if !strings.Contains(said, "did not wait for pending changes") {
			t.Errorf("after %v:\n%s", sent, said)
		}
	}
}

func TestDownRefusesWhileChangesAreStuck(t *testing.T) {
	l, _ := newLayout(t.TempDir(), "")
	me, err := identify(os.Getpid())
	if err == nil {
		err = os.MkdirAll(filepath.Dir(l.record()), 0o755)
	}
	if err == nil {
		err = newLedger(l.record(), Record{Up: &me}).update(func(*Record) {})
	}
	if err != nil {
		t.Fatal(err)
	}
	down := func(drain func(context.Context) error) (string, error) {
		var out strings.Builder
		err := beforeDown(t.Context(), l, true, &out, func(*Record) (cluster, error) { return &fakeCluster{drain: drain}, nil })
		return out.String(), err
	}
	if _, err := down(parked); err == nil || !strings.Contains(err.Error(), "--no-wait") || !strings.Contains(err.Error(), "fs resolve") {
		t.Errorf("parked: %v", err)
	}
	if said, err := down(func(context.Context) error { return nil }); err != nil || !strings.HasPrefix(said, "waiting for") {
		t.Errorf("pending: %q, %v", said, err)
	}
	if said, err := down(func(context.Context) error { return errors.New("no leader") }); err != nil || !strings.Contains(said, "cannot tell") {
		t.Errorf("without masters: %q, %v", said, err)
	}
}

// An `up` that was killed has not waited for pending changes.
func TestDownAfterUpHasDied(t *testing.T) {
	dir := t.TempDir()
	stopWithPending(t, dir, nil, func(context.Context) error { return nil })
	l, _ := newLayout(dir, "")
	down := func() string {
		var out strings.Builder
		if err := beforeDown(t.Context(), l, true, &out, nil); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	if said := down(); said != "" {
		t.Errorf("after an orderly stop: %q", said)
	}
	if err := newLedger(l.record(), Record{Up: &ProcessID{PID: 1 << 30}}).update(func(*Record) {}); err != nil {
		t.Fatal(err)
	}
	if said := down(); !strings.Contains(said, "cannot tell whether changes are pending, so keep "+dir) {
		t.Errorf("after a kill: %q", said)
	}
}

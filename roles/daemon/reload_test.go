package daemon

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/conf"
)

// A service that refuses what changed during its start goes on with what it has, and is asked again at the next reload.
func TestReloadRefusedAtStart(t *testing.T) {
	var text bytes.Buffer
	now := conf.Defaults()
	r := &reloader{read: func() (*conf.Conf, error) { return now, nil }, role: conf.RoleMaster, level: new(slog.LevelVar), log: slog.New(slog.NewTextHandler(&text, nil)), now: now}
	asked, answer := 0, error(syscall.EACCES)
	r.serve(func(*conf.Conf) error {
		asked++
		return answer
	})
	if log := text.String(); !strings.Contains(log, "during its start") || !strings.Contains(log, "permission denied") {
		t.Errorf("logged %q", log)
	}
	answer = nil
	if r.reload(); asked != 2 || !strings.Contains(text.String(), "reloaded the configuration") {
		t.Errorf("asked %d times, logged %q", asked, &text)
	}
}

// A file that is replaced, as kubelets do it, is read again; one that is gone or empty is not.
func TestFollow(t *testing.T) {
	folder := t.TempDir()
	file := filepath.Join(folder, "now")
	point := func(at string) {
		t.Helper()
		if err := os.Symlink(at, filepath.Join(folder, "next")); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(filepath.Join(folder, "next"), file); err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range map[string]string{"a": "1", "b": "2", "empty": ""} {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		var changes atomic.Int32
		point("a")
		go follow(ctx, file, time.Second, func() { changes.Add(1) })
		for i, step := range []struct {
			to   string
			want int32
		}{{"a", 0}, {"b", 1}, {"b", 1}, {"gone", 1}, {"empty", 1}, {"b", 1}, {"a", 2}} {
			synctest.Wait()
			point(step.to)
			time.Sleep(1500 * time.Millisecond)
			synctest.Wait()
			if got := changes.Load(); got != step.want {
				t.Errorf("step %d, to %s: %d changes, want %d", i, step.to, got, step.want)
			}
		}
		stop()
		synctest.Wait()
	})
}

package history

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func open(configured, dir string) (*Roster, *bytes.Buffer) {
	var log bytes.Buffer
	return NewRoster(strings.Fields(configured), dir, slog.New(slog.NewTextHandler(&log, nil))), &log
}

func TestRemembers(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	afterRestart := func(configured, want, logged string) {
		t.Helper()
		r, log := open(configured, dir)
		if got := strings.Join(r.Addresses(), " "); got != want || !strings.Contains(log.String(), logged) {
			t.Errorf("%s: %s, want %s; log: %s", configured, got, want, log)
		}
	}
	r, _ := open("b", dir)
	r.Learn("one", []string{"b"})
	if _, err := os.Stat(dir); err == nil {
		t.Error("a single master is written down")
	}
	r.Learn("one", []string{"c", "", "b", "a"})
	r.Learn("one", nil)
	afterRestart("b", "b a c", "")
	afterRestart("x", "x", "")
	if os.Geteuid() == 0 && os.Chown(r.file, 1, 1) == nil {
		afterRestart("b", "b", "another user")
	}
	r.Learn("one", []string{"d"})
	afterRestart("b", "b d", "")
	if err := os.Truncate(r.file, 20); err != nil {
		t.Fatal(err)
	}
	afterRestart("b", "b", "cannot read")

	r, log := open("b", filepath.Join(r.file, "below a file"))
	r.Learn("one", []string{"a", "b"})
	if len(r.Addresses()) != 2 || !strings.Contains(log.String(), "goosefs.master.rpc.addresses") {
		t.Errorf("without a folder: %v; log: %s", r.Addresses(), log)
	}
}

func TestStays(t *testing.T) {
	type clusters = map[string]string
	for name, c := range map[string]struct {
		configured, members string
		at                  clusters
		first, later        bool
	}{
		"one of its masters answers":     {"a b c", "a b c", clusters{"a": "other", "b": "other", "c": "own"}, true, true},
		"only a learned master answers":  {"a", "a b c", clusters{"a": "other", "c": "own"}, true, true},
		"its single master is silent":    {"a b c", "a", clusters{"b": "other", "c": "other"}, true, false},
		"a stray among silent members":   {"a b c", "a b c", clusters{"a": "other"}, true, false},
		"a majority is replaced":         {"a b c", "a b c", clusters{"a": "other", "b": "other"}, false, false},
		"the configured one is replaced": {"a", "a b c", clusters{"a": "other"}, false, false},
		"its members are unknown":        {"a b c", "", clusters{"a": "other"}, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, _ := open(c.configured, "")
			r.Learn("own", strings.Fields(c.members))
			var asked atomic.Int32
			stays := func() bool {
				return r.Stays(t.Context(), "own", func(ctx context.Context, addr string) string {
					if asked.Add(1); c.at[addr] == "" {
						<-ctx.Done()
					}
					return c.at[addr]
				})
			}
			if first, again := stays(), stays(); first != c.first || again != c.first || asked.Load() != 3 {
				t.Errorf("%s: stays %t and %t, after %d calls", name, first, again, asked.Load())
			}
			for range silentFor / time.Second {
				time.Sleep(time.Second)
				stays()
			}
			if stays() != c.later {
				t.Errorf("%s: later it stays: %t", name, !c.later)
			}
		})
	}
}

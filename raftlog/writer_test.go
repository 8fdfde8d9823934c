package raftlog

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
)

// journalHolds says whether any file of a member's journal has a text.
func journalHolds(t *testing.T, l *Log, text string) (found bool) {
	t.Helper()
	err := filepath.WalkDir(l.cfg.Dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			b, _ := os.ReadFile(path) // a segment that is being allocated may go
			found = found || bytes.Contains(b, []byte(text))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// What was applied leaves the files. What is only written stays, and is committed later.
func TestRewrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		defer c.close()
		l := c.leader()
		id := l.cfg.ID
		c.propose(l, "xylophone")
		c.converged("xylophone")
		others := c.others(id)
		c.kill(others[0])
		c.kill(others[1])
		go l.Propose(t.Context(), []byte("only written"))
		synctest.Wait()
		if !journalHolds(t, l, "xylophone") {
			t.Fatal("the command is not in the journal")
		}
		for range 2 {
			if err := l.Rewrite(t.Context()); err != nil || journalHolds(t, l, "xylophone") {
				t.Fatalf("after Rewrite (%v) the journal has the command", err)
			}
		}
		c.kill(id)
		c.open(id)
		c.open(others[0]) // its log is shorter, so it cannot win
		c.propose(c.leader(), "last")
		c.open(others[1])
		c.converged("xylophone", "only written", "last")
	})
}

func TestCrashInRewrite(t *testing.T) {
	for _, point := range []string{"marked", "journal rewritten", "journal replaced"} {
		synctest.Test(t, func(t *testing.T) {
			var c *cluster
			var armed atomic.Bool
			c = newCluster(t, 1, func(cfg *Config) {
				cfg.hooks.crash = func(at string) {
					if at == point && armed.CompareAndSwap(true, false) {
						c.freeze(1)
					}
				}
			})
			defer c.close()
			c.propose(c.leader(), "xylophone")
			armed.Store(true)
			if err := c.leader().Rewrite(t.Context()); err != nil {
				t.Fatal(err)
			}
			c.bury(1)
			l := c.open(1)
			left, _ := os.ReadDir(l.cfg.Dir)
			left = slices.DeleteFunc(left, func(e os.DirEntry) bool { return slices.Contains([]string{lockName, bookName, ballastName}, e.Name()) })
			c.propose(c.leader(), "last")
			if err := l.Rewrite(t.Context()); err != nil || len(left) != 1 || journalHolds(t, l, "xylophone") {
				t.Errorf("%s: %v; left in the folder: %v", point, err, left)
			}
			c.converged("xylophone", "last")
		})
	}
}

// A rewrite that cannot be made leaves a log that works.
func TestRewriteFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Int64
		free.Store(1 << 30)
		var broken atomic.Bool
		c := newCluster(t, 1, func(cfg *Config) {
			cfg.hooks.free = free.Load
			cfg.hooks.write = func(write func() error) error {
				err := write()
				if _, missing := os.Stat(filepath.Join(cfg.Dir, rewrittenName)); missing == nil && broken.Load() {
					return syscall.EIO
				}
				return err
			}
		})
		defer c.close()
		l := c.leader()
		c.propose(l, "a")
		free.Store(l.cfg.ReserveBytes)
		if err := l.Rewrite(t.Context()); !errors.Is(err, ErrFull) {
			t.Errorf("without space: %v", err)
		}
		free.Store(1 << 30)
		broken.Store(true)
		if err := l.Rewrite(t.Context()); !errors.Is(err, syscall.EIO) {
			t.Errorf("with a disk that fails: %v", err)
		}
		c.propose(l, "b")
		c.kill(1)
		c.open(1)
		c.converged("a", "b")
	})
}

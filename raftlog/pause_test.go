package raftlog

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/test/wait"

	"go.etcd.io/etcd/server/v3/storage/wal"
)

// A write that finds no space waits for it, whether the disk has kept its bytes or not. Reads go on, and the log can be closed.
func TestWriteWaitsForSpace(t *testing.T) {
	for _, errno := range []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT} {
		synctest.Test(t, func(t *testing.T) {
			var full atomic.Bool
			c := newCluster(t, 1, func(cfg *Config) {
				cfg.Inject(Faults{Write: func(write func() error) error {
					switch {
					case !full.Load():
						return write()
					case errno == syscall.EDQUOT:
						return errors.Join(write(), errno)
					}
					return errno
				}})
			})
			l := c.leader()
			c.propose(l, "before")
			result := make(chan error, 1)
			pause := func(cmd string) {
				full.Store(true)
				go func() {
					_, err := l.Propose(t.Context(), []byte(cmd))
					result <- err
				}()
				if time.Sleep(5 * spaceCheck); len(result) > 0 || !l.Full() {
					t.Fatalf("%v: %d answers; full: %v", errno, len(result), l.Full())
				}
			}
			pause("paused")
			if err := l.ReadIndex(t.Context()); err != nil {
				t.Errorf("a read: %v", err)
			}
			if full.Store(false); <-result != nil {
				t.Errorf("%v: the command has failed", errno)
			}
			wait.Until(t, "space", func() bool { return !l.Full() })
			c.kill(1)
			c.open(1)
			l = c.leader()
			c.converged("before", "paused")
			pause("never")
			if err := l.Close(); !errors.Is(err, errno) || !errors.Is(<-result, ErrUnknown) {
				t.Errorf("closed with %v", err)
			}
		})
	}
}

// The last batch of a segment reaches beyond what is allocated, on a real disk that has just been filled.
func TestSegmentEndsOnFullTmpfs(t *testing.T) {
	dir := t.TempDir()
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", "size=2m", "tmpfs", dir).CombinedOutput(); err != nil {
		missing(t, "no tmpfs can be mounted: %v %s", err, out)
	}
	t.Cleanup(func() { _ = exec.Command("umount", "-l", dir).Run() })
	c := newCluster(t, 1, func(cfg *Config) { cfg.Dir, cfg.Tick = filepath.Join(dir, "journal"), 10*time.Millisecond })
	defer c.close()
	l := c.leader()
	want := []string{strings.Repeat("x", int(wal.SegmentSizeBytes*3/4)), strings.Repeat("y", int(wal.SegmentSizeBytes/2)), "after"}
	c.propose(l, want[0])
	hog, err := os.Create(filepath.Join(dir, "hog"))
	if err != nil {
		t.Fatal(err)
	}
	defer hog.Close()
	if _, err := io.Copy(hog, endless{}); !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	result := make(chan error, 1)
	go func() {
		_, err := l.ProposeReserved(t.Context(), []byte(want[1]))
		result <- err
	}()
	wait.Until(t, "to be full", l.Full)
	if err := errors.Join(hog.Truncate(0), <-result); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "space", func() bool { return !l.Full() })
	c.propose(l, want[2])
	c.kill(1)
	c.open(1)
	c.leader()
	c.converged(want...)
}

package limit

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/ufs"
)

func at(path string, reason *ufs.Reason) error {
	return &fs.PathError{Op: "open", Path: path, Err: reason}
}

// TestBreaker: which failures, for how long, have a source left alone.
func TestBreaker(t *testing.T) {
	down := at("s3://b/f", &ufs.Reason{Errno: syscall.EIO, Temporary: true})
	credentials := at("s3://b/f", &ufs.Reason{Errno: syscall.EACCES, Source: true})
	object := func(i int) error {
		return at(fmt.Sprint("http://h/", i), &ufs.Reason{Errno: syscall.EIO, Temporary: true, Object: true})
	}
	for _, test := range []struct {
		name string
		err  func(i int) error
		open bool
	}{
		{"down", func(int) error { return down }, true},
		{"refused credentials", func(int) error { return credentials }, true},
		{"all objects fail", object, true},
		{"one object fails", func(int) error { return object(1) }, false},
		{"missing objects", func(int) error { return at("s3://b/f", &ufs.Reason{Errno: syscall.ENOENT}) }, false},
		{"refused objects", func(int) error { return at("s3://b/f", &ufs.Reason{Errno: syscall.EACCES}) }, false},
		{"callers who leave", func(int) error { return ufs.Ended("open", "s3://b/f", context.Canceled) }, false},
		{"limits of the mount", func(int) error {
			return at("s3://b/f", &ufs.Reason{Errno: syscall.ETIMEDOUT, Temporary: true, Cause: ErrTurn})
		}, false},
		{"an answer in between", func(i int) error {
			if i%3 == 2 {
				return nil
			}
			return down
		}, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := Breaker{Failures: 3, Lasting: 2 * time.Second, Pause: 5 * time.Second}
				for i := range 20 {
					if b.Allow() == nil {
						b.Note(test.err(i))
					}
					if i == 5 && b.Allow() != nil {
						t.Errorf("left alone after half a second")
					}
					time.Sleep(100 * time.Millisecond)
				}
				if b.Note(test.err(20)); (b.Allow() != nil) != test.open {
					t.Errorf("then it allows a call: %v, want open: %t", b.Allow(), test.open)
				}
			})
		})
	}
}

// TestProbe: one call at a time finds out whether the source is back.
func TestProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		down := at("s3://b/f", &ufs.Reason{Errno: syscall.EIO, Temporary: true})
		b := Breaker{Failures: 1, Pause: 5 * time.Second, Probe: 30 * time.Second}
		b.Note(down)
		allowed := func(want int, when string) {
			t.Helper()
			got := 0
			for range 10 {
				if err := b.Allow(); err == nil {
					got++
				} else if err != down {
					t.Errorf("the cause is %v", err)
				}
			}
			if got != want {
				t.Errorf("%s: %d calls, want %d", when, got, want)
			}
		}
		allowed(0, "at once")
		time.Sleep(5 * time.Second)
		allowed(1, "after the pause")
		time.Sleep(20 * time.Second)
		allowed(0, "while the probe lasts")
		b.Note(ufs.Ended("open", "s3://b/f", context.Canceled))
		allowed(1, "after its caller left")
		b.Note(down)
		allowed(0, "after a probe in vain")
		time.Sleep(5 * time.Second)
		allowed(1, "after another pause")
		b.Note(nil)
		allowed(10, "when the source is back")
	})
}

// TestAwait: calls that wait share the failure of one that ends after they came, and begin as soon as the source is back.
func TestAwait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		down := at("s3://b/f", &ufs.Reason{Errno: syscall.EIO, Temporary: true})
		b := Breaker{Failures: 1, Pause: time.Second, Probe: 30 * time.Second}
		b.Note(down)
		var probes, refused, served atomic.Int32
		wave := func(outcome error) {
			var all sync.WaitGroup
			for range 20 {
				all.Go(func() {
					if err := b.Await(t.Context()); err != nil {
						refused.Add(1)
						return
					}
					probes.Add(1)
					time.Sleep(500 * time.Millisecond)
					b.Note(outcome)
					if outcome == nil {
						served.Add(1)
					}
				})
			}
			all.Wait()
		}
		if wave(down); probes.Load() != 1 || refused.Load() != 19 {
			t.Errorf("down: %d probes, %d calls refused", probes.Load(), refused.Load())
		}
		if wave(nil); served.Load() != 20 {
			t.Errorf("back: %d of 20 calls served", served.Load())
		}
		b.Note(down)
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if err := b.Await(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a caller who leaves: %v", err)
		}
	})
}

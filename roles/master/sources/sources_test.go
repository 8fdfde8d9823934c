package sources

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/metastore"
	"goosefs/test/mem"
	"goosefs/test/ufstest"
	"goosefs/ufs"
)

// downSource is an error of a source that is out of reach.
func downSource(url string) error {
	return &fs.PathError{Op: "stat", Path: url, Err: &ufs.Reason{Errno: syscall.ETIMEDOUT, Text: "no answer", Temporary: true}}
}

// closable is an under file system that counts how often it was closed.
type closable struct {
	ufs.UFS
	closed *atomic.Int32
}

func (c closable) Close() error {
	c.closed.Add(1)
	return nil
}

// sourcesOver are sources whose mounts' URIs name one of the given under file systems.
func sourcesOver(kinds map[string]ufs.UFS) *Pool {
	return NewPool(Options{
		UFSCalls: 2, UFSTimeout: 10 * time.Second,
		OpenUFS: func(uri string, _ map[string]string) (ufs.UFS, string, error) {
			u := kinds[uri]
			if u == nil {
				return nil, "", &fs.PathError{Op: "open", Path: uri, Err: syscall.ENOENT}
			}
			return u, "fake", nil
		},
	})
}

func statRoot(ctx context.Context, u ufs.UFS) error {
	_, err := u.Stat(ctx, "")
	return err
}

func mustSource(t *testing.T, s *Pool, m metastore.Mount) *Source {
	t.Helper()
	src, err := s.Get(m)
	if err != nil {
		t.Fatal(err)
	}
	return src
}

// The error of a source that keeps failing is EIO and names its URL. Another mount never notices.
func TestSickMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sick := ufstest.Faulty(mem.New(), ufstest.Fault{Op: "stat", Err: downSource("http://sick/")})
		s := sourcesOver(map[string]ufs.UFS{"http://sick/": sick, "http://well/": mem.New()})
		bad := mustSource(t, s, metastore.Mount{ID: 1, Path: "/sick", UFS: "http://sick/"})
		good := mustSource(t, s, metastore.Mount{ID: 2, Path: "/well", UFS: "http://well/"})
		if err := bad.Call(t.Context(), statRoot); !errors.Is(err, syscall.EIO) || !strings.Contains(err.Error(), "http://sick/") || !s.Failing(bad.mount) {
			t.Errorf("fails with %v", err)
		}
		if err := good.Call(t.Context(), statRoot); err != nil || s.Failing(good.mount) {
			t.Errorf("the other mount: %v", err)
		}
		sick.SetPlan()
		for range 2 {
			if err := bad.Call(t.Context(), statRoot); err != nil {
				t.Errorf("it is well again: %v", err)
			}
		}
	})
}

// Answers, and callers who leave, are no failures of the source.
func TestAnswersAreNoFailures(t *testing.T) {
	s := sourcesOver(map[string]ufs.UFS{"u": mem.New()})
	src := mustSource(t, s, metastore.Mount{ID: 1, UFS: "u"})
	for range 10 {
		err := src.Call(t.Context(), func(ctx context.Context, u ufs.UFS) error {
			_, err := u.Stat(ctx, "nothing")
			return err
		})
		if !errors.Is(err, syscall.ENOENT) {
			t.Fatalf("no answer: %v", err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for range 10 {
		src.Call(ctx, func(ctx context.Context, u ufs.UFS) error {
			cancel()
			return downSource("u")
		})
	}
	if s.Failing(src.mount) {
		t.Error("the source counts as failing")
	}
}

// A slow source ends its own calls in time, and makes nobody wait who asks another.
func TestSlowMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := ufstest.Slow(mem.New(), ufstest.Slowness{Latency: time.Hour})
		s := sourcesOver(map[string]ufs.UFS{"slow": slow, "fast": mem.New()})
		bad, good := mustSource(t, s, metastore.Mount{ID: 1, UFS: "slow"}), mustSource(t, s, metastore.Mount{ID: 2, UFS: "fast"})
		ended := make(chan error)
		for range 4 { // two are under way at once
			go func() { ended <- bad.Call(t.Context(), statRoot) }()
		}
		synctest.Wait()
		begun := time.Now()
		if err := good.Call(t.Context(), statRoot); err != nil || time.Since(begun) != 0 {
			t.Errorf("the fast one: %v after %s", err, time.Since(begun))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := bad.Call(ctx, statRoot); !errors.Is(err, context.DeadlineExceeded) || time.Since(begun) != time.Second {
			t.Errorf("a caller with less time: %v after %s", err, time.Since(begun))
		}
		for range 4 {
			if err := <-ended; !errors.Is(err, syscall.EIO) || time.Since(begun) > 11*time.Second {
				t.Errorf("%v after %s", err, time.Since(begun))
			}
		}
	})
}

// An under file system is open as long as its mount is, and until its last call ends.
func TestSourcesOpenAndClose(t *testing.T) {
	var closed atomic.Int32
	s := sourcesOver(map[string]ufs.UFS{"a": closable{mem.New(), &closed}})
	mount := metastore.Mount{ID: 1, UFS: "a", Path: "/a"}
	src := mustSource(t, s, mount)
	if mustSource(t, s, mount) != src {
		t.Error("opened twice")
	}
	began, end, ended := make(chan bool), make(chan bool), make(chan error)
	go func() {
		ended <- src.Call(t.Context(), func(context.Context, ufs.UFS) error {
			close(began)
			<-end
			return nil
		})
	}()
	<-began
	mount.Options = map[string]string{"goosefs.underfs.x": "y"}
	if mustSource(t, s, mount) == src {
		t.Error("other options, and the same source")
	}
	if got := closed.Load(); got != 0 {
		t.Error("closed under a call")
	}
	if err := src.Call(t.Context(), statRoot); !errors.Is(err, syscall.EIO) {
		t.Errorf("a call of the old one: %v", err)
	}
	close(end)
	if err := <-ended; err != nil || closed.Load() != 1 {
		t.Errorf("the last call: %v, closed %d times", err, closed.Load())
	}
	s.Drop(1)
	s.Drop(1)
	mustSource(t, s, mount)
	s.Close()
	if got := closed.Load(); got != 3 {
		t.Errorf("closed %d times, want 3", got)
	}

	if _, err := s.Get(metastore.Mount{ID: 2, UFS: "nowhere"}); !errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ENOENT) {
		t.Errorf("one that cannot be opened: %v", err)
	}
	if got := s.KindOf(metastore.Mount{ID: 2, UFS: "nowhere"}); got != "unknown" {
		t.Errorf("its kind is %s", got)
	}
	if got := s.KindOf(mount); got != "fake" {
		t.Errorf("kind %s", got)
	}
}

func TestSourceOptions(t *testing.T) {
	s := NewPool(Options{UFSOptions: map[string]string{"a": "all", "b": "all"}})
	got := s.withDefaults(map[string]string{"b": "mount"})
	if len(got) != 2 || got["a"] != "all" || got["b"] != "mount" || s.mu.options["b"] != "all" {
		t.Errorf("options %v", got)
	}
	if got := NewPool(Options{}).withDefaults(nil); got == nil || len(got) != 0 {
		t.Errorf("options %v", got)
	}
}

// Other options for all under file systems count for mounts that are in use, too. Nobody who calls them notices the change.
func TestSetOptions(t *testing.T) {
	var closed atomic.Int32
	s := NewPool(Options{
		UFSCalls: 2, UFSTimeout: 10 * time.Second, UFSOptions: map[string]string{"key": "old"},
		OpenUFS: func(_ string, options map[string]string) (ufs.UFS, string, error) {
			if options["key"] == "wrong" {
				return nil, "", syscall.EACCES
			}
			u := mem.New()
			u.Put(options["key"], nil)
			return closable{u, &closed}, "fake", nil
		},
	})
	defer s.Close()
	src := mustSource(t, s, metastore.Mount{ID: 1, Path: "/m", UFS: "mem://x"})
	has := func(name string) func(context.Context, ufs.UFS) error {
		return func(ctx context.Context, u ufs.UFS) error {
			_, err := u.Stat(ctx, name)
			return err
		}
	}
	err := src.Call(t.Context(), func(ctx context.Context, u ufs.UFS) error {
		if _, err := s.SetOptions(map[string]string{"key": "wrong"}); !errors.Is(err, syscall.EACCES) || !strings.Contains(err.Error(), "/m") {
			t.Errorf("options that are refused: %v", err)
		}
		if changed, err := s.SetOptions(map[string]string{"key": "new"}); err != nil || !changed {
			t.Errorf("changed %v, %v", changed, err)
		}
		if n := closed.Load(); n != 1 { // the one that was tried
			t.Errorf("%d closed during a call", n)
		}
		return has("old")(ctx, u)
	})
	if err != nil || closed.Load() != 2 {
		t.Errorf("the call that ran: %v, %d closed", err, closed.Load())
	}
	if err := src.Call(t.Context(), has("new")); err != nil {
		t.Errorf("a call on the source that was replaced: %v", err)
	}
	if err := mustSource(t, s, src.mount).Call(t.Context(), has("new")); err != nil {
		t.Error(err)
	}
	s.Drop(1)
	if err := src.Call(t.Context(), has("new")); !errors.Is(err, syscall.EIO) {
		t.Errorf("after the mount has gone: %v", err)
	}
}

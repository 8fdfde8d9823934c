package master_test

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/roles/master"
	"goosefs/test/ufstest"
	"goosefs/test/wait"
	"goosefs/ufs"
)

// told is a log that can be read while it is written.
type told struct {
	mu struct {
		sync.Mutex
		text bytes.Buffer
	}
}

func (l *told) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.text.Write(p)
}

func (l *told) has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.mu.text.String(), text)
}

// What an under file system will not have removed stays, and is told; the others go, and it goes when it can.
func TestExpireAgainstASickSource(t *testing.T) {
	t.Parallel()
	src, log := faulty(), &told{}
	put(t, src, "d/bad", "x")
	put(t, src, "d/good", "x")
	m := alone(t, func(o *master.Options) {
		o.TTLEvery, o.Log = 20*time.Millisecond, slog.New(slog.NewTextHandler(log, nil))
	}, map[string]ufs.UFS{"mem://a": src})
	f, ctx := m.FS, t.Context()
	must(t, f.CreateNamespace(ctx, "a", "mem://a", client.NamespaceOptions{}))
	wantNames(t, f, "/a/d", false, "bad", "good")
	src.SetPlan(ufstest.Fault{Op: "remove", Name: "d/bad", Err: syscall.EACCES})
	must(t, f.SetNamespacePolicy(ctx, "a", client.NamespacePolicy{TTL: new(time.Millisecond), Action: new(client.TTLDelete)}))
	gone := func(p string) bool {
		_, err := f.Stat(ctx, p, client.StatOptions{})
		return errors.Is(err, fs.ErrNotExist)
	}
	wait.Until(t, "the other goes", func() bool { return gone("/a/d/good") })
	wait.Until(t, "it is told", func() bool {
		return log.has("cannot expire some files") && log.has("permission denied")
	})
	if gone("/a/d/bad") || !has(t, src, "d/bad") || has(t, src, "d/good") {
		t.Error("what could not be removed is gone, or what could is there")
	}
	src.SetPlan()
	wait.Until(t, "it goes", func() bool { return gone("/a/d/bad") })
	if has(t, src, "d/bad") || !has(t, src, "d") {
		t.Error("the file is there, or its folder is not")
	}
}

// heldRemovals is an under file system that removes nothing until it may.
type heldRemovals struct {
	*ufstest.FaultyUFS
	began chan struct{} // a token for each removal
	may   chan struct{}
	over  atomic.Bool
}

func (u *heldRemovals) RemoveFiles(ctx context.Context, files []ufs.Object) []error {
	u.began <- struct{}{}
	<-u.may
	defer u.over.Store(true)
	return u.FaultyUFS.RemoveFiles(ctx, files)
}

// Once a time to live has been taken back, what is there stays: a file that was being removed for it is gone by then.
func TestTakenBackTTLAwaitsRemovals(t *testing.T) {
	t.Parallel()
	for _, of := range []string{"the namespace", "a path"} {
		t.Run(of, func(t *testing.T) {
			t.Parallel()
			src := &heldRemovals{FaultyUFS: faulty(), began: make(chan struct{}, 9), may: make(chan struct{})}
			put(t, src, "file", "x")
			m := alone(t, func(o *master.Options) { o.TTLEvery = 20 * time.Millisecond }, map[string]ufs.UFS{"mem://a": src})
			f, ctx := m.FS, t.Context()
			must(t, f.CreateNamespace(ctx, "a", "mem://a", client.NamespaceOptions{}))
			wantNames(t, f, "/a", false, "file")
			live := func(ttl time.Duration) error {
				if of == "a path" {
					return f.ChangeSettings(ctx, "/a", client.SettingsChange{TTL: &ttl, Action: new(client.TTLDelete)})
				}
				return f.SetNamespacePolicy(ctx, "a", client.NamespacePolicy{TTL: &ttl, Action: new(client.TTLDelete)})
			}
			must(t, live(time.Millisecond))
			<-src.began
			back := make(chan error)
			go func() {
				err := live(0)
				if err == nil && !src.over.Load() {
					err = errors.New("the time to live was taken back before the file was gone")
				}
				back <- err
			}()
			for range 20 { // time for a master that does not wait
				_, err := f.Stat(ctx, "/a/file", client.StatOptions{})
				must(t, err)
			}
			close(src.may)
			must(t, <-back)
		})
	}
}

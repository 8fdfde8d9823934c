package fuse

import (
	"context"
	"iter"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire/history"
	"goosefs/test/wait"
)

// leaderlessTree is a tree whose masters can go away. Calls then wait, as a client's do.
type leaderlessTree struct {
	Tree
	away    atomic.Bool
	changed atomic.Pointer[func([]string, bool)]
}

func (t *leaderlessTree) Bind(*history.Binding) Tree { return t }

func (t *leaderlessTree) await(ctx context.Context) error {
	for t.away.Load() && ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
	return ctx.Err()
}

func (t *leaderlessTree) Stat(ctx context.Context, at string, o client.StatOptions) (client.Info, error) {
	if err := t.await(ctx); err != nil {
		return client.Info{}, err
	}
	return t.Tree.Stat(ctx, at, o)
}

func (t *leaderlessTree) List(ctx context.Context, at string, o client.StatOptions) iter.Seq2[client.Info, error] {
	if err := t.await(ctx); err != nil {
		return func(yield func(client.Info, error) bool) { yield(client.Info{}, err) }
	}
	return t.Tree.List(ctx, at, o)
}

func (t *leaderlessTree) Workers(ctx context.Context) ([]client.Worker, error) {
	return nil, t.await(ctx)
}

func (t *leaderlessTree) Find(ctx context.Context, number int64) (client.Info, error) {
	if err := t.await(ctx); err != nil {
		return client.Info{}, err
	}
	return t.Tree.Find(ctx, number)
}

func (t *leaderlessTree) NewSession(id uint64, o client.Observer) Session {
	return newMemSession(id, o, func(ctx context.Context, changed func([]string, bool)) error {
		changed(nil, false)
		t.changed.Store(&changed)
		<-ctx.Done()
		return nil
	})
}

func TestReadOnlyMountGoesOnWithoutLeader(t *testing.T) {
	t.Parallel()
	files := newMemTree()
	files.put("/d/f", []byte("old"))
	files.put("/e/changed", []byte("old"))
	tree := &leaderlessTree{Tree: files}
	dir, _ := mounted(t, tree, Options{WithoutLeader: time.Hour})
	wait.Until(t, "the stream is up", func() bool { return tree.changed.Load() != nil })
	push := *tree.changed.Load()
	listed := func(when string) {
		t.Helper()
		if names, err := os.ReadDir(dir + "/d"); err != nil || len(names) != 1 {
			t.Fatalf("%s: %v, %v", when, names, err)
		}
	}
	listed("with a leader")
	if _, err := os.Stat(dir + "/e/changed"); err != nil {
		t.Fatal(err)
	}
	push([]string{"/e/changed"}, false)

	tree.away.Store(true)
	defer tree.away.Store(false)
	push(nil, true)
	time.Sleep(unconfirmed) // what the kernel and the mount believe is over
	listed("without one")
	if got, err := os.ReadFile(dir + "/d/f"); err != nil || string(got) != "old" {
		t.Errorf("a known file: %q, %v", got, err)
	}
	_, err := os.Stat(dir + "/d/absent")
	wantErrno(t, "a name that a known listing lacks", err, syscall.ENOENT)
	waited := make(chan bool, 1)
	go func() {
		os.Stat(dir + "/e/changed")
		waited <- !tree.away.Load()
	}()
	time.Sleep(100 * time.Millisecond) // a wrong answer gets its chance

	files.put("/d/f", []byte("newer"))
	tree.away.Store(false)
	push(nil, false)
	if !<-waited {
		t.Error("a file that was known to have changed was served")
	}
	wait.Until(t, "the change during the outage shows", func() bool {
		got, _ := os.ReadFile(dir + "/d/f")
		return string(got) == "newer"
	})
}

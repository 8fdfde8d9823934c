package master_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/wait"
)

// changeLog collects what a stream of changes carries.
type changeLog struct {
	mu    sync.Mutex
	up    bool
	paths []string
	files []int64
}

func (l *changeLog) Changed(paths []string, files []int64, lost bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.up, l.paths, l.files = !lost, append(l.paths, paths...), append(l.files, files...)
}

func (*changeLog) Settle(context.Context) {}

func (l *changeLog) has(condition func() bool) func() bool {
	return func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return condition()
	}
}

// hearAll runs a session that has subscribed to everything.
func hearAll(ctx context.Context, f *client.FS, id uint64, o client.Observer) error {
	s := f.NewSession(id, o)
	if err := s.SubscribeTree(ctx, "/"); err != nil {
		return err
	}
	return s.Run(ctx)
}

// onChange is an observer of paths.
type onChange func(paths []string, lost bool)

func (o onChange) Changed(paths []string, _ []int64, lost bool) { o(paths, lost) }
func (onChange) Settle(context.Context)                         {}

// A stream of changes names no entry of a directory that its user may not list.
func TestStreamsHideNames(t *testing.T) {
	_, root, alice, bob := team(t)
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	must(t, root.Mkdir(ctx, "/team/drop", client.MkdirOptions{}))
	must(t, root.Chmod(ctx, "/team/drop", 0o711))
	var session, hers changeLog
	running.Go(func() { _ = hearAll(ctx, bob, 1, &session) })
	running.Go(func() { _ = hearAll(ctx, alice, 2, &hers) })
	for _, l := range []*changeLog{&session, &hers} {
		wait.Until(t, "the stream is up", l.has(func() bool { return l.up }))
	}
	for _, p := range []string{"/team/hers/hidden", "/team/drop/hidden", "/team/last"} {
		must(t, root.Mkdir(ctx, p, client.MkdirOptions{}))
	}
	for _, l := range []*changeLog{&session, &hers} {
		wait.Until(t, "all changes have come", l.has(func() bool { return slices.Contains(l.paths, "/team/last") }))
	}
	stop()
	running.Wait()
	if strings.Contains(strings.Join(session.paths, " "), "hidden") || !slices.Contains(session.paths, "/team/drop") {
		t.Errorf("bob gets %q", session.paths)
	}
	if number := stat(t, root, "/team/hers").FileNumber(); !slices.Contains(session.files, number) || !slices.Contains(hers.paths, "/team/hers/hidden") {
		t.Errorf("bob gets the numbers %v without %d, or alice only %q", session.files, number, hers.paths)
	}
}

package master_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"

	"goosefs/client"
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

// A stream of changes names no entry of a directory that its user may not list.
func TestStreamsHideNames(t *testing.T) {
	c, root, alice, bob := team(t)
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	must(t, root.Mkdir(ctx, "/team/drop", client.MkdirOptions{}))
	must(t, root.Chmod(ctx, "/team/drop", 0o711))
	var session, watch, hers changeLog
	watcher := c.ClientOf("bob")
	running.Go(func() { _ = bob.NewSession(1, &session).Run(ctx) })
	running.Go(func() { _ = alice.NewSession(2, &hers).Run(ctx) })
	running.Go(func() { _ = watcher.Watch(ctx, func(paths []string, lost bool) { watch.Changed(paths, nil, lost) }) })
	for _, l := range []*changeLog{&session, &watch, &hers} {
		wait.Until(t, "the stream is up", l.has(func() bool { return l.up }))
	}
	for _, p := range []string{"/team/hers/hidden", "/team/drop/hidden", "/team/last"} {
		must(t, root.Mkdir(ctx, p, client.MkdirOptions{}))
	}
	for _, l := range []*changeLog{&session, &watch, &hers} {
		wait.Until(t, "all changes have come", l.has(func() bool { return slices.Contains(l.paths, "/team/last") }))
	}
	stop()
	running.Wait()
	for _, l := range []*changeLog{&session, &watch} {
		if strings.Contains(strings.Join(l.paths, " "), "hidden") || !slices.Contains(l.paths, "/team/drop") {
			t.Errorf("bob gets %q", l.paths)
		}
	}
	if number := stat(t, root, "/team/hers").FileNumber(); !slices.Contains(session.files, number) || !slices.Contains(hers.paths, "/team/hers/hidden") {
		t.Errorf("bob gets the numbers %v without %d, or alice only %q", session.files, number, hers.paths)
	}
}

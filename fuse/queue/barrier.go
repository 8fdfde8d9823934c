package queue

import (
	"context"
	"fmt"
	"path"
	"slices"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

var errClosed = fmt.Errorf("the mount has ended before the masters had its changes: %w", syscall.EIO)

// Await implements [client.Barrier].
func (q *Queue) Await(ctx context.Context, reads string) (context.Context, error) {
	err := q.awaitLast(ctx, func(c *Change) bool { return reads == "" || shows(c, reads) })
	return wire.AsHolder(ctx, q.id), err
}

// AwaitVersion implements [client.Barrier].
func (q *Queue) AwaitVersion(ctx context.Context, id int64) error {
	if err := q.awaitLast(ctx, func(c *Change) bool { return c.GetId() == id }); err != nil {
		return err
	}
	return q.losses.ofVersion(id)
}

// shows reports whether a change alters the answer to a lookup or a listing of a path.
func shows(c *Change, p string) bool {
	return slices.ContainsFunc(pathsOf(c), func(changed string) bool {
		dir := path.Dir(changed)
		return within(p, changed) || p == dir || p == path.Dir(dir) // which lists the time of that directory
	})
}

func pathsOf(c *Change) []string {
	if c.GetKind() == clusterpb.QueuedChange_RENAME {
		return []string{c.GetAt().GetPath(), c.GetTo().GetPath()}
	}
	return []string{c.GetAt().GetPath()}
}

func within(p, dir string) bool {
	_, is := wire.RelativePath(p, dir)
	return is
}

// awaitLast returns when the masters have answered the last change that matters.
func (q *Queue) awaitLast(ctx context.Context, matters func(*Change) bool) error {
	if err := q.awaitEarlier(ctx); err != nil {
		return err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, e := range slices.Backward(q.pending) {
		if matters(e.Change) {
			return q.awaitLocked(ctx, e.GetSequence())
		}
	}
	return nil
}

// awaitLocked has the changes up to a sequence sent at once, and returns when they have left the queue.
func (q *Queue) awaitLocked(ctx context.Context, sequence uint64) error {
	answered := func() bool { return len(q.pending) == 0 || q.pending[0].GetSequence() > sequence }
	if !answered() && sequence > q.wanted {
		q.wanted = sequence
		q.kickLocked()
	}
	return q.untilLocked(ctx, answered)
}

// untilLocked waits without the lock until a condition holds, or a try to send fails. A try waits for a leader as long as any call does.
func (q *Queue) untilLocked(ctx context.Context, holds func() bool) error {
	for failures := q.failures; !holds(); {
		if q.failures != failures || q.ctx.Err() != nil {
			return q.failure
		}
		progress := q.progress
		q.mu.Unlock()
		select {
		case <-progress:
		case <-ctx.Done():
		}
		q.mu.Lock()
		if ctx.Err() != nil && !holds() {
			return ctx.Err()
		}
	}
	return nil
}

func (q *Queue) notifyLocked() {
	close(q.progress)
	q.progress = make(chan struct{})
}

// failLocked ends all waits.
func (q *Queue) failLocked(err error) {
	q.failure = err
	q.failures++
	q.notifyLocked()
}

package queue

import (
	"context"
	"fmt"
	"path"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/paths"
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
		return paths.Within(p, changed) || p == dir || p == path.Dir(dir) // which lists the time of that directory
	})
}

func pathsOf(c *Change) []string {
	if c.GetKind() == clusterpb.QueuedChange_RENAME {
		return []string{c.GetAt().GetPath(), c.GetTo().GetPath()}
	}
	return []string{c.GetAt().GetPath()}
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

const (
	mostTrees = 16
	// idleFor is how long a tree is held without a change. A host that dies meanwhile holds up the others there for its lease.
	idleFor = time.Second
	// fillingAfter is after how many new files a tree is being filled.
	fillingAfter = 2
)

// tree is one that the queue holds at the masters, or may hold.
type tree struct {
	state     treeState
	confirmed bool // the masters have said that the queue holds it
	used      time.Time
	files     int // that were made in it
}

type treeState uint8

const (
	asked    treeState = iota
	granted            // but the mount may not have heard of all changes before that
	held               // changes may be added
	recalled           // it is released behind its last change
)

func (t *tree) filling() bool { return t.files >= fillingAfter }

// heldLocked returns the tree in which a directory may be changed, or nil.
func (q *Queue) heldLocked(dir string) *tree {
	for ; len(q.trees) > 0; dir = path.Dir(dir) {
		if t := q.trees[dir]; t != nil && t.state == held {
			return t
		}
		if len(dir) <= 1 {
			break
		}
	}
	return nil
}

// Holds reports whether a directory is in a tree that the queue holds, and whether several files have been made in that.
func (q *Queue) Holds(dir string) (holds, filling bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	t := q.heldLocked(dir)
	return t != nil, t != nil && t.filling()
}

// Acquire asks the masters for a tree, and reports whether the queue holds it.
func (q *Queue) Acquire(ctx context.Context, dir string) bool {
	if q.awaitEarlier(ctx) != nil || !q.openJournal(ctx) {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closing || q.trees[dir] != nil || len(q.trees) >= mostTrees || q.journal == nil && q.options.Dir != "" {
		return false
	}
	t := &tree{used: time.Now()}
	q.trees[dir] = t
	q.kickLocked()
	ready := q.untilLocked(ctx, func() bool { return t.state != asked }) == nil && t.state == granted
	if ready && q.options.CatchUp != nil {
		q.mu.Unlock()
		q.options.CatchUp(ctx)
		ready = ctx.Err() == nil
		q.mu.Lock()
	}
	if !ready || t.state != granted {
		q.recallLocked(t)
		return false
	}
	for other, inner := range q.trees {
		if inner != t && paths.Within(other, dir) {
			t.files += inner.files
			q.recallLocked(inner)
		}
	}
	t.state, t.used = held, time.Now()
	q.kickLocked()
	return true
}

// Recall has the queue release a tree. No change is added there once it has returned.
func (q *Queue) Recall(dir string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if t := q.trees[dir]; t != nil {
		q.recallLocked(t)
	}
}

// RecallAll is [Queue.Recall] for a mount that may have missed a recall.
func (q *Queue) RecallAll() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.recallAllLocked()
}

func (q *Queue) recallAllLocked() {
	for _, t := range q.trees {
		q.recallLocked(t)
	}
}

func (q *Queue) recallLocked(t *tree) {
	if t.state == asked {
		defer q.notifyLocked()
	}
	t.state = recalled
	q.kickLocked()
}

package queue

import (
	"context"
	"path"
	"time"
)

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
		if inner != t && within(other, dir) {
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

package queue

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"
	"goosefs/internal/wire/paths"

	"google.golang.org/protobuf/proto"
)

// Pauses between tries that fail, or achieve nothing.
const firstPause, longestPause = 10 * time.Millisecond, time.Second

// unclaimedFor is how long a journal without acknowledged changes waits for the next process of its own mount.
const unclaimedFor = time.Hour

// kickLocked has the sender look at the queue. It runs while there are changes or trees.
func (q *Queue) kickLocked() {
	if !q.sending && q.ctx.Err() == nil {
		q.sending = true
		go q.send()
		return
	}
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

func (q *Queue) send() {
	q.mu.Lock()
	defer q.mu.Unlock()
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for pause := time.Duration(0); q.ctx.Err() == nil && (len(q.pending)+len(q.trees) > 0 || q.history != ""); {
		list, wait := q.nextListLocked(time.Now())
		wake := q.wake
		if list != nil {
			if q.submitLocked(list) {
				pause = 0
				continue
			}
			pause = min(max(2*pause, firstPause), longestPause)
			wait, wake = pause, nil
		}
		timer.Reset(wait)
		q.mu.Unlock()
		select {
		case <-wake:
		case <-timer.C:
		case <-q.ctx.Done():
		}
		q.mu.Lock()
	}
	q.sending = false
	if len(q.pending) == 0 && (q.closing || q.options.Policy != Synced) { // a durable journal costs more to make
		q.journal.close(true)
		q.journal = nil
	}
	q.notifyLocked()
}

// nextListLocked returns the list that is due, or else how long none is.
func (q *Queue) nextListLocked(now time.Time) (*clusterpb.ChangeList, time.Duration) {
	d := demand{wanted: q.wanted, all: q.closing, now: now, announceAfter: q.options.AnnounceAfter}
	due, late := now.Add(idleFor), false
	for dir, t := range q.trees {
		idle := t.used.Add(idleFor)
		if t.state == held && !idle.After(now) && !changesIn(q.pending, dir) {
			t.state = recalled
		}
		if d.all = d.all || t.state == recalled; t.state == asked {
			due, late = now, slices.ContainsFunc(q.pending, q.isLateLocked)
			d.all = d.all || late
		} else if idle.After(now) && idle.Before(due) {
			due = idle
		}
	}
	if next := d.next(q.pending); !next.IsZero() && next.Before(due) {
		due = next
	}
	if !d.all && due.After(now) {
		return nil, due.Sub(now)
	}
	n := d.cut(q.pending)
	list := &clusterpb.ChangeList{Queue: q.id, Number: q.number + 1, Quiet: q.options.Subscribe != nil}
	for _, e := range q.pending[:n] {
		list.Changes, q.sent = append(list.Changes, e.Change), max(q.sent, e.GetSequence())
	}
	for dir, t := range q.trees {
		if t.state == asked && late && n < len(q.pending) { // under the new grant the masters would not check the rest
			continue
		}
		if t.state != recalled || t.confirmed && changesIn(q.pending[n:], dir) {
			list.Trees = append(list.Trees, dir)
		}
	}
	slices.Sort(list.Trees)
	return list, 0
}

// isLateLocked reports whether the tree of a change has been revoked.
func (q *Queue) isLateLocked(e *entry) bool {
	for dir, t := range q.trees {
		if t.confirmed && !slices.ContainsFunc(pathsOf(e.Change), func(p string) bool { return !paths.Within(p, dir) }) {
			return false
		}
	}
	return true
}

func changesIn(pending []*entry, dir string) bool {
	return slices.ContainsFunc(pending, func(e *entry) bool { return paths.Within(e.GetAt().GetPath(), dir) })
}

// submitLocked sends a list without the lock, and reports whether that has achieved something.
func (q *Queue) submitLocked(list *clusterpb.ChangeList) bool {
	number, pending, trees, recovered := q.number, len(q.pending), len(q.trees), q.history
	q.mu.Unlock()
	state, err := q.submit(list, recovered)
	q.mu.Lock()
	switch {
	case q.ctx.Err() != nil:
		return true
	case errors.Is(err, history.ErrEnded):
		q.history = ""
		q.giveUpLocked(err)
		clear(q.trees)
		return true
	case err != nil:
		q.failSubmissionLocked(list, err)
		return false
	}
	q.history = ""
	applied := q.adoptLocked(list, state)
	if r := state.GetRefusal(); r != nil && len(q.pending) > 0 && q.pending[0].GetSequence() == r.GetSequence() {
		q.refusedLocked(&refusal{string(r.GetReason()), syscall.Errno(r.GetErrno())})
		applied++
	}
	if len(q.pending) > 0 && q.pending[0].damage != nil { // the masters lack it
		q.giveUpLocked(q.pending[0].damage)
		applied++
	}
	q.notifyLocked()
	return applied > 0 || pending == 0 && (trees > 0 || recovered != "") || q.number != number
}

func (q *Queue) submit(list *clusterpb.ChangeList, recovered history.Name) (*clusterpb.QueueState, error) {
	if err := q.checkHistory(recovered); err != nil {
		return nil, err
	}
	for _, c := range list.GetChanges() {
		if dir := newDirectory(c); dir != "" && q.options.Subscribe != nil { // nobody else changes it before this list is applied
			if err := q.options.Subscribe(q.ctx, dir); err != nil {
				return nil, err
			}
		}
	}
	return q.masters.Submit(q.ctx, list)
}

// failSubmissionLocked takes note of a list that has got no answer. It may have been applied.
func (q *Queue) failSubmissionLocked(list *clusterpb.ChangeList, err error) {
	q.recallAllLocked()
	switch {
	case q.journal != nil && q.journal.frozen && (errors.Is(err, errOtherCluster) || errors.Is(err, syscall.EACCES)):
		q.options.Log.Debug("leaving a queue of changes to another mount", "dir", q.options.Dir, "reason", err)
		q.journal.close(!slices.ContainsFunc(q.pending, func(e *entry) bool { return e.acknowledged }) && q.journal.olderThan(unclaimedFor))
		q.journal, q.pending, q.history = nil, nil, ""
	case len(list.GetChanges()) > 0:
		q.options.Log.Warn("cannot send queued changes; will retry", "changes", len(q.pending), "err", err)
	}
	q.failLocked(err)
}

// adoptLocked takes the answer to a list, and returns how many changes have left the queue.
func (q *Queue) adoptLocked(list *clusterpb.ChangeList, state *clusterpb.QueueState) (applied int) {
	q.number = state.GetNumber()
	q.caller = Caller{state.GetUser(), state.GetGroup(), state.GetSuperuser(), state.GetTakesContent()}
	for applied < len(q.pending) && q.pending[applied].GetSequence() <= state.GetApplied() {
		applied++
	}
	q.pending = slices.Delete(q.pending, 0, applied)
	for dir, t := range q.trees {
		if !slices.Contains(state.GetTrees(), dir) && (t.state != asked || slices.Contains(list.GetTrees(), dir)) {
			t.state = recalled
			delete(q.trees, dir)
		}
	}
	for _, dir := range state.GetTrees() {
		t := q.trees[dir]
		if t == nil {
			t = &tree{state: recalled}
			q.trees[dir] = t
		}
		switch t.confirmed = true; {
		case slices.Contains(state.GetRecalled(), dir):
			t.state = recalled
		case t.state == asked && slices.Contains(list.GetTrees(), dir):
			t.state = granted
		}
	}
	return applied
}

// refusal is the masters' answer to a change.
type refusal struct {
	text  string
	errno syscall.Errno
}

func (r *refusal) Error() string {
	return fmt.Sprintf("the masters have refused a queued change: %s", r.text)
}

func (r *refusal) Unwrap() error { return r.errno }

const (
	// gatherFor is how long changes that nobody waits for gather.
	gatherFor     = 20 * time.Millisecond
	announceAfter = 100 * time.Millisecond

	// Bounds of a list.
	listBytes   = 1 << 20
	listChanges = 512
)

// demand is why changes are sent.
type demand struct {
	wanted        uint64 // somebody waits for those up to this one
	all           bool   // a tree is to be released
	now           time.Time
	announceAfter time.Duration
}

// due returns when a change has to be sent.
func (d demand) due(e *entry) time.Time {
	switch {
	case d.all || e.GetSequence() <= d.wanted:
		return d.now
	case e.tentative:
		return e.added.Add(d.announceAfter)
	}
	return e.added.Add(gatherFor)
}

// next returns when the next list is due, which is never for an empty queue.
func (d demand) next(pending []*entry) (due time.Time) {
	for _, e := range pending {
		if at := d.due(e); due.IsZero() || at.Before(due) {
			due = at
		}
	}
	return due
}

// cut returns how many changes go into the next list. Open files at its end stay behind, so that their bytes can join them.
func (d demand) cut(pending []*entry) (n int) {
	for bytes := 0; n < min(len(pending), listChanges) && bytes < listBytes && pending[n].damage == nil; n++ {
		bytes += len(pending[n].GetContent()) + len(pending[n].GetTarget()) + 2*len(pending[n].GetAt().GetPath())
	}
	for n > 0 && pending[n-1].tentative && d.due(pending[n-1]).After(d.now) {
		n--
	}
	return n
}

// creationOf returns the index of the change that makes a file, or -1.
func creationOf(pending []*entry, number int64) int {
	for i, e := range slices.Backward(pending) {
		if e.GetKind() == clusterpb.QueuedChange_CREATE && e.GetId() == number {
			return i
		}
	}
	return -1
}

// Amendable returns a copy of the change that makes an empty file, if another one can take its place at the end of the queue, and nil
// otherwise. That needs a change which is not on its way, and on which neither a later one nor a promise of order depends.
func (v View) Amendable(number int64) (c *Change, tentative bool) {
	i := creationOf(v.pending, number)
	if i < 0 {
		return nil, false
	}
	e, later := v.pending[i], v.pending[i+1:]
	if e.GetSequence() <= v.after || len(e.GetContent()) > 0 || !e.tentative && len(later) > 0 {
		return nil, false
	}
	c = proto.CloneOf(e.Change)
	at := c.GetAt().GetPath()
	for _, other := range later {
		for _, p := range pathsOf(other.Change) {
			if paths.Within(at, p) {
				return nil, false
			}
			if path.Dir(p) == path.Dir(at) && changesNames(other.Change) { // the directory keeps the time that programs have seen
				c.TimeMs = other.GetTimeMs()
			}
		}
	}
	return c, e.tentative
}

func changesNames(c *Change) bool {
	kind := c.GetKind()
	return kind != clusterpb.QueuedChange_WRITE && kind != clusterpb.QueuedChange_WITHHOLD && kind != clusterpb.QueuedChange_ATTRIBUTES
}

// newDirectory returns the path of a directory that a change makes or may move there; empty if there is none.
func newDirectory(c *Change) string {
	switch {
	case c.GetKind() == clusterpb.QueuedChange_MKDIR:
		return c.GetAt().GetPath()
	case c.GetKind() == clusterpb.QueuedChange_RENAME && c.GetId() != 0:
		return c.GetTo().GetPath()
	}
	return ""
}

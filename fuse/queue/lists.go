package queue

import (
	"path"
	"slices"
	"time"

	"goosefs/internal/wire/clusterpb"

	"google.golang.org/protobuf/proto"
)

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
			if within(at, p) {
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

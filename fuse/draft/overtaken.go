package draft

import (
	"fmt"
	"syscall"
	"time"

	"goosefs/internal/client"
)

// Other hosts' writes wait for a truncation that is held back here, but not if this mount is silent or cannot publish. Such a write is
// acknowledged, so the truncation must not remove it afterwards. It has been overtaken, and fails.

var errOvertaken = fmt.Errorf("another host has written to the file before this one could publish its truncation: %w", syscall.ESTALE)

// emptying is what this process knows of a truncation to nothing.
type emptying struct {
	began     time.Time // zero: in an earlier process
	due       time.Time // other hosts may not wait beyond this; zero: none has asked
	overtaken bool
}

// dueBy notes that another host waits until a moment at most.
func (e *emptying) dueBy(t time.Time) {
	if e.due.IsZero() || t.Before(e.due) {
		e.due = t
	}
}

// askedSince says whether all demands since a moment have reached this process.
func (x *Files) askedSince(t time.Time) bool { return x.session == nil || x.session.LeasedSince(t) }

// wouldErase says whether the changes take all bytes from a version that no other host has emptied before them.
func (c *changes) wouldErase(v client.Info) bool {
	return c.Anew && c.Cut != nil && !c.Behind && v.Emptied <= c.AnewAt
}

// orderAgainst decides whether the writes in a later version come before the truncation. They do if other hosts have waited all the time: then
// they were under way when it was made.
func (f *File) orderAgainst(v client.Info) {
	switch e := &f.emptying; {
	case !f.wouldErase(v) || v.Revision <= f.AnewAt:
	case f.files.askedSince(e.began) && (e.due.IsZero() || time.Now().Before(e.due)):
		f.AnewAt = v.Revision
	default:
		e.overtaken = true
	}
}

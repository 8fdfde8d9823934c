package draft

import (
	"context"
	"slices"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
)

// Yield publishes a file that another host is about to change, if its unpublished changes would erase that host's work. It declines to publish
// a half-written replacement for a timer.
func (f *File) Yield(ctx context.Context, d client.Demand) (declined bool, err error) {
	due := time.Now().Add(wire.YieldWithin)
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.stage != removed && !f.emptying.overtaken && f.precedes(d, f.info.Length) && !f.allIn(d.Applied) {
		if d.Timed && f.replaces(f.info) {
			return true, nil
		}
		if f.emptying.dueBy(due); f.turn == nil {
			if err = f.publish(ctx, "", placing); err != nil {
				f.emptying.dueBy(time.Now())
			}
			return false, err
		}
		f.changed.Wait()
	}
	return false, nil
}

// allIn says whether one of some patches has all changes.
func (f *File) allIn(patches []int64) bool {
	return f.doubt != nil && f.doubt.UpTo >= f.Written.End() && slices.Contains(patches, f.doubt.Bytes.ID)
}

// precedes says whether a demand means the changes of a version that is so long.
func (c *changes) precedes(d client.Demand, length int64) bool {
	if !c.Dirty || c.Behind || d.CutBelow == 0 && !d.Growth {
		return false
	}
	if c.Cut != nil {
		if c.Anew { // of two hosts that write a file anew, the later close wins
			return d.Growth || d.Emptied <= c.AnewAt
		}
		return *c.Cut < d.CutBelow
	}
	inPlace := c.Written
	if c.Tail != nil {
		inPlace = inPlace.Within(0, *c.Tail)
	}
	return d.Growth && max(c.Least, inPlace.End()) > length
}

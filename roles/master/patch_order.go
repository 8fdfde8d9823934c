package master

import (
	"context"
	"math"
	"slices"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/writeback"
)

// demandBefore decides what the other writers of a file get before a patch; nil: nothing. It says which ranges the patch writes, and which of their
// unpublished changes have to come first. Those would erase it otherwise.
//
// Changes that empty a file come first, then those that shorten it, then writes beyond its end, and appends last. A patch waits only for an
// earlier kind than its own, so no two wait for each other.
func demandBefore(c metastore.PatchFile, n metastore.Inode) *clusterpb.Demand {
	d := &clusterpb.Demand{File: c.Number, Emptied: n.Emptied, Writes: c.Writes.Bounds()}
	cuts := c.Cut != nil && !c.WasEmpty
	switch {
	case c.Same:
		return nil
	case cuts && c.Empties(&n), c.MeetsRewrite(&n): // nothing has to come first
	case cuts: // also if another mount has emptied the file first: that one may have done so again
		d.CutBelow = 1
	case len(c.Writes) == 0 && c.Least == 0:
		d.CutBelow, d.Growth = math.MaxInt64, true
	case n.Length > 0 || n.Revision > 0: // or there has never been anything to cut
		d.CutBelow = math.MaxInt64
	}
	if d.CutBelow == 0 && len(d.Writes) == 0 {
		return nil
	}
	return d
}

// awaitOtherWriters returns when they have published what comes before a patch, or their time for that is over. Unless it fails, end is
// called when the patch has been pushed.
func (s *filesService) awaitOtherWriters(ctx context.Context, c metastore.PatchFile, f metastore.File, timed bool) (end func(), err error) {
	t, d := s.core.CurrentTerm(), demandBefore(c, f.Inode)
	if t != nil && (c.Cut != nil && !c.WasEmpty || c.Replaces) {
		t.Cuts.Add(ctx, c.ID, c.Number)
	}
	if t == nil || d == nil {
		return func() {}, nil
	}
	d.Applied, d.Timed = slices.DeleteFunc(t.Cuts.Of(c.Number), s.core.Store.Reserved), timed
	if !timed && d.CutBelow > 0 { // a timer comes again and again, and must not hold up the store
		_ = s.core.WithLog(func(l *writeback.Log) error { l.PatchDelayed(c.Number, wire.DemandWait); return nil }) // or the change fails too
	}
	declined, end := t.Keeper.Table.BeginPatch(ctx, wire.ClientOf(ctx), f.Path, d)
	if declined && s.core.Store.Reserved(c.ID) { // or an earlier try was applied
		end()
		return nil, metastore.NewError("patch", f.Path, syscall.EBUSY, "Another host is writing %s anew", f.Path)
	}
	return end, nil
}

package master

import (
	"context"
	"math"
	"slices"
	"sync"
	"syscall"

	"goosefs/internal/coherence"
	"goosefs/metastore"
	"goosefs/roles/master/internal/writeback"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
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
	t, d := s.m.currentTerm(), demandBefore(c, f.Inode)
	if t != nil && (c.Cut != nil && !c.WasEmpty || c.Replaces) {
		t.cuts.add(ctx, c.ID, c.Number)
	}
	if t == nil || d == nil {
		return func() {}, nil
	}
	d.Applied, d.Timed = slices.DeleteFunc(t.cuts.of(c.Number), s.m.store.Reserved), timed
	if !timed && d.CutBelow > 0 { // a timer comes again and again, and must not hold up the store
		_ = s.m.withLog(func(l *writeback.Log) error { l.PatchDelayed(c.Number, coherence.DemandWait); return nil }) // or the change fails too
	}
	declined, end := t.keeper.Table.BeginPatch(ctx, wire.ClientOf(ctx), f.Path, d)
	if declined && s.m.store.Reserved(c.ID) { // or an earlier try was applied
		end()
		return nil, refusal("patch", f.Path, syscall.EBUSY, "Another host is writing %s anew", f.Path)
	}
	return end, nil
}

// unansweredCuts are the patches under way that shorten a file. Their answer waits until other mounts have published their appended bytes.
// So those must not wait for that answer, and a demand names the patches that are applied.
type unansweredCuts struct {
	files sync.Map // the file's number, by the id of the patch
}

// add notes a patch until its call ends.
func (u *unansweredCuts) add(call context.Context, id, file int64) {
	u.files.Store(id, file)
	context.AfterFunc(call, func() { u.files.Delete(id) })
}

func (u *unansweredCuts) of(file int64) (ids []int64) {
	for id, number := range u.files.Range {
		if number == file {
			ids = append(ids, id.(int64))
		}
	}
	return ids
}

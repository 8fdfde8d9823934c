package master

import (
	"cmp"
	"context"
	"errors"
	"math"
	"path"
	"slices"
	"syscall"

	"goosefs/internal/extent"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/writeback"
)

// Patch changes a part of a file. If the file is to be in the under file system when it is closed, it returns when it is, or says why not.
func (s *filesService) Patch(ctx context.Context, req *clusterpb.PatchRequest) (*clusterpb.PatchedFile, error) {
	f, err := s.writable(ctx, "patch", req.GetNumber())
	if err != nil {
		return nil, err
	}
	kind := s.core.Settings.WriteType(ctx, path.Dir(f.Path), pb.WritePType_MUST_CACHE)
	c, err := s.patchOf(ctx, req, f, kind)
	if err != nil {
		return nil, err
	}
	end, err := s.awaitOtherWriters(ctx, c, f, req.GetTimed())
	if err != nil {
		return nil, err
	}
	defer end()
	makesBase := c.Same && c.Persist && f.Persistence == metastore.Persisted
	if makesBase {
		_ = s.core.WithLog(func(l *writeback.Log) error { l.AwaitPatch(c.Number); return nil }) // or the change fails too
	}
	if err := s.sealEarly(ctx, &c, f, req.GetEarly()); err != nil {
		return nil, err
	}
	result, err := s.applyPatch(wire.WithQuiet(ctx, req.GetQuiet()), c, f.Path)
	if !c.Same && err == nil || makesBase && err != nil {
		_ = s.core.WithLog(func(l *writeback.Log) error { l.Patched(c.Number); return nil }) // another leader does not wait
	}
	if err != nil {
		return nil, err
	}
	if early := req.GetEarly(); early != nil {
		_ = s.core.WithLog(func(l *writeback.Log) error { l.Early.Abort(early); return nil }) // if the patch could not take it
	}
	n, reply := &result.Inode, &clusterpb.PatchedFile{}
	if t := s.core.CurrentTerm(); t != nil && cutsRival(c) {
		t.Rivals.Record(s.core.Log, f, n)
	}
	switch {
	case !c.Persist:
	case n.Withheld:
		reply.Unfinished = true
	case core.WritesThrough(kind) && !req.GetUnasked():
		if err := s.awaitStored(ctx, result, req.GetEarly() != nil); err != nil {
			if _, failed := errors.AsType[*metastore.Error](err); !failed {
				return nil, err
			}
			reply.Unstored, reply.UnstoredErrno = err.Error(), int32(metastore.ErrnoOf(err))
		}
	case c.Early.Receipt != "":
	case req.GetUnasked() || req.GetOpen() && n.Patched && n.Length > metastore.OwnBytes:
		reply.Unfinished = true
		_ = s.core.WithLog(func(l *writeback.Log) error { l.Open(n.ID); return nil }) // another leader does not wait
	}
	reply.Info = s.core.InfoAt(n, result.Path)
	reply.CrowdedFrom, reply.CrowdedTo = s.core.Store.Crowded(n)
	return reply, nil
}

// patchOf is the command for a request that is not refused.
func (s *filesService) patchOf(ctx context.Context, req *clusterpb.PatchRequest, f metastore.File, kind pb.WritePType) (metastore.PatchFile, error) {
	b := req.GetBytes()
	c := metastore.PatchFile{
		Header: s.core.Header(), Number: f.FileNumber(), ID: b.GetId(), Size: b.GetSize(), Content: b.GetContent(),
		BlockSize: core.RoundBlockSize(0, s.core.Options.BlockSize), Base: req.GetBase(), Cut: req.Cut, WasEmpty: req.GetWasEmpty(), Least: req.GetLeast(),
		Writes: extent.SpansOf(req.GetWrites()), Exact: req.GetExact(), Same: req.GetSame(), Rewrite: req.GetRewrite(), Replaces: req.GetReplaces(),
		ModTime: req.GetModifiedMs(), ModNanos: nanosOf(req.GetModifiedNanos()), Persist: core.Persists(kind),
	}
	copy(c.OpID[:], req.GetOperation())
	c.Withholding, c.StatusTime = core.Withholding(req.GetWithholding(), kind), s.core.StatusTime(req.GetStatusTime())
	if !s.core.Store.Reserved(c.ID) { // it is repeated, and the metastore has the answer
		return c, nil
	}
	if err := cmp.Or(core.CheckHasSource(s.core.Store, "write", f.Path, kind), s.core.CheckBytes(f.Path, b, c.Persist)); err != nil {
		return c, err
	}
	kept := f.Length
	if c.Cut != nil {
		kept = min(kept, *c.Cut)
	}
	return c, s.core.Settings.CheckQuota(ctx, f.Path, max(kept, c.Least, c.Writes.End())+c.Size-c.Writes.Bytes()-f.Length)
}

// cutsRival reports whether a patch is such a cut: it comes either with the shorter version, or after that was synced.
func cutsRival(c metastore.PatchFile) bool {
	return c.Replaces || c.Rewrite && c.Exact && c.Cut != nil && *c.Cut > 0
}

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

// writable returns a file that the caller may write.
func (s *filesService) writable(ctx context.Context, op string, number int64) (metastore.File, error) {
	f, err := s.named(ctx, op, number)
	if err != nil {
		return f, err
	}
	return f, s.allowWrite(ctx, f.Path)
}

// BeginEarly begins the upload of a file that is still being written.
func (s *filesService) BeginEarly(ctx context.Context, req *clusterpb.EarlyUpload) (begun *clusterpb.EarlyLayout, err error) {
	f, err := s.writable(ctx, "upload", req.GetNumber())
	if err != nil {
		return nil, err
	}
	if !core.Persists(s.core.Settings.WriteType(ctx, path.Dir(f.Path), pb.WritePType_MUST_CACHE)) || s.core.Guard.ReadOnly(s.core.Store.MountAt(f.Path)) {
		return nil, metastore.NewError("upload", f.Path, syscall.ENOTSUP, "No under file system is to get %s", f.Path)
	}
	begun, err = core.FromLog(s.core, func(l *writeback.Log) (*clusterpb.EarlyLayout, error) { return l.Early.Begin(ctx, f) })
	return begun, s.core.Rights.Conceal(ctx, err)
}

// SendEarly has workers send parts of such an upload. They are bytes that the caller has written and has not published, or those of the
// file itself.
func (s *filesService) SendEarly(ctx context.Context, req *clusterpb.EarlyUpload) (ended *clusterpb.EarlyUpload, err error) {
	f, err := s.writable(ctx, "upload", req.GetNumber())
	if err != nil {
		return nil, err
	}
	allowed := map[int64]bool{f.ID: true}
	for _, p := range req.GetParts() {
		if allowed[p.GetSource()] {
			continue
		}
		if !s.core.Store.Reserved(p.GetSource()) { // no part is made of it. It may be an earlier version
			continue
		}
		if err := s.core.Rights.AllowFound(ctx, f.Path, &clusterpb.PublishRequest{Path: f.Path, Over: clusterpb.PublishRequest_THIS_FILE, Id: p.GetSource()}); err != nil {
			return nil, err
		}
		allowed[p.GetSource()] = true
	}
	return core.FromLog(s.core, func(l *writeback.Log) (*clusterpb.EarlyUpload, error) {
		return l.Early.Send(ctx, req, f, core.RoundBlockSize(0, s.core.Options.BlockSize))
	})
}

// AbortEarly gives up such an upload. That of a removed file ends by itself.
func (s *filesService) AbortEarly(ctx context.Context, req *clusterpb.EarlyUpload) (*clusterpb.EarlyUpload, error) {
	if _, err := s.writable(ctx, "upload", req.GetNumber()); err != nil {
		return nil, err
	}
	return &clusterpb.EarlyUpload{}, s.core.WithLog(func(l *writeback.Log) error { l.Early.Abort(req); return nil })
}

// sealEarly gives a patch the early upload that its request names, if any.
func (s *filesService) sealEarly(ctx context.Context, c *metastore.PatchFile, f metastore.File, early *clusterpb.EarlyUpload) error {
	if early == nil {
		return nil
	}
	if early.GetId() == 0 || early.GetNumber() != c.Number {
		return metastore.NewError("patch", "", syscall.EINVAL, "The upload is not one of file %d", c.Number)
	}
	return s.core.WithLog(func(l *writeback.Log) (err error) {
		c.Early, err = l.Early.Seal(early, c.Size)
		if err != nil || !early.GetThrough() || s.core.Store.RecordOf(f.ID, metastore.Put) == nil {
			return err
		}
		return l.SetWithholding(ctx, &f.Inode, metastore.WithheldOpen, wire.ClientOf(ctx)) // a place that a close has kept would never start
	})
}

// applyPatch proposes a patch. One whose bytes are only in its upload is applied when the bucket has completed that.
func (s *filesService) applyPatch(ctx context.Context, c metastore.PatchFile, at string) (*metastore.Result, error) {
	change := writeback.Change{
		Path: at, Header: c.Header, CacheOnly: !c.Persist, Adds: c.Size > 0,
		Command: func(h metastore.Header) writeback.Command { c.Header = h; return c },
	}
	if c.Early.Receipt != "" {
		change.Wait, change.Touched = true, []string{at}
	}
	result, err := s.core.Change(ctx, change)
	if err != nil || result.Held == 0 {
		return result, err
	}
	return s.core.Change(ctx, change) // a repeated operation gets the result of the first
}

// awaitStored returns when the under file system has the version of a patch under its name. An upload may have had another.
func (s *filesService) awaitStored(ctx context.Context, patched *metastore.Result, uploaded bool) error {
	if err := s.core.AwaitFile(ctx, patched.Inode.ID, patched.Path); err != nil || !uploaded {
		return err
	}
	return s.core.Rights.Conceal(ctx, s.core.WithLog(func(l *writeback.Log) error { return l.AwaitMove(ctx, patched.Inode.ID) }))
}

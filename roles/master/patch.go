package master

import (
	"cmp"
	"context"
	"errors"
	"path"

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
	kind := s.core.WriteType(ctx, path.Dir(f.Path), pb.WritePType_MUST_CACHE)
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
		_ = s.core.WithLog(func(l *writeback.Log) error { l.AbortEarly(early); return nil }) // if the patch could not take it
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
	if err := cmp.Or(s.core.CheckHasSource("write", f.Path, kind), s.core.CheckBytes(f.Path, b, c.Persist)); err != nil {
		return c, err
	}
	kept := f.Length
	if c.Cut != nil {
		kept = min(kept, *c.Cut)
	}
	return c, s.core.CheckQuota(ctx, f.Path, max(kept, c.Least, c.Writes.End())+c.Size-c.Writes.Bytes()-f.Length)
}

// cutsRival reports whether a patch is such a cut: it comes either with the shorter version, or after that was synced.
func cutsRival(c metastore.PatchFile) bool {
	return c.Replaces || c.Rewrite && c.Exact && c.Cut != nil && *c.Cut > 0
}

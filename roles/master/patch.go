package master

import (
	"context"
	"errors"
	"path"

	"goosefs/internal/extent"
	"goosefs/metastore"
	"goosefs/roles/master/internal/writeback"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pb"
)

// Patch changes a part of a file. If the file is to be in the under file system when it is closed, it returns when it is, or says why not.
func (s *filesService) Patch(ctx context.Context, req *clusterpb.PatchRequest) (*clusterpb.PatchedFile, error) {
	f, err := s.named(ctx, "patch", req.GetNumber())
	if err == nil {
		err = s.allowWrite(ctx, f.Path)
	}
	if err != nil {
		return nil, err
	}
	kind := s.m.writeType(ctx, path.Dir(f.Path), pb.WritePType_MUST_CACHE)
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
		_ = s.m.withLog(func(l *writeback.Log) error { l.AwaitPatch(c.Number); return nil }) // or the change fails too
	}
	result, err := s.m.change(wire.WithQuiet(ctx, req.GetQuiet()), writeback.Change{
		Path: f.Path, Header: c.Header, CacheOnly: !c.Persist, Adds: c.Size > 0,
		Command: func(h metastore.Header) writeback.Command { c.Header = h; return c },
	})
	if !c.Same && err == nil || makesBase && err != nil {
		_ = s.m.withLog(func(l *writeback.Log) error { l.Patched(c.Number); return nil }) // another leader does not wait
	}
	if err != nil {
		return nil, err
	}
	n, reply := &result.Inode, &clusterpb.PatchedFile{}
	if t := s.m.currentTerm(); t != nil && cutsRival(c) {
		t.rivals.record(s.m.log, f, n)
	}
	switch {
	case !c.Persist:
	case writesThrough(kind) && !req.GetUnasked():
		if err := s.m.awaitFile(ctx, n.ID, result.Path); err != nil {
			if _, failed := errors.AsType[*metastore.Error](err); !failed {
				return nil, err
			}
			reply.Unstored, reply.UnstoredErrno = err.Error(), int32(errnoOf(err))
		}
	case req.GetUnasked() || req.GetOpen() && n.Patched && n.Length > metastore.OwnBytes:
		reply.Unfinished = true
		_ = s.m.withLog(func(l *writeback.Log) error { l.Open(n.ID); return nil }) // another leader does not wait
	}
	reply.Info = s.describe(n, result.Path)
	reply.CrowdedFrom, reply.CrowdedTo = s.m.store.Crowded(n)
	return reply, nil
}

// patchOf is the command for a request that is not refused.
func (s *filesService) patchOf(ctx context.Context, req *clusterpb.PatchRequest, f metastore.File, kind pb.WritePType) (metastore.PatchFile, error) {
	b := req.GetBytes()
	c := metastore.PatchFile{
		Header: s.m.head(nil), Number: f.FileNumber(), ID: b.GetId(), Size: b.GetSize(), Content: b.GetContent(),
		BlockSize: roundBlockSize(0, s.m.options.BlockSize), Base: req.GetBase(), Cut: req.Cut, WasEmpty: req.GetWasEmpty(), Least: req.GetLeast(),
		Writes: extent.SpansOf(req.GetWrites()), Exact: req.GetExact(), Same: req.GetSame(), Rewrite: req.GetRewrite(), Replaces: req.GetReplaces(),
		ModTime: req.GetModifiedMs(), ModNanos: s.m.nanos(req.GetModifiedNanos()), Persist: persists(kind) && s.m.store.MountAt(f.Path).ID != 0,
	}
	copy(c.OpID[:], req.GetOperation())
	if !s.m.store.Reserved(c.ID) { // it is repeated, and the metastore has the answer
		return c, nil
	}
	if err := s.checkBytes(f.Path, b, c.Persist); err != nil {
		return c, err
	}
	kept := f.Length
	if c.Cut != nil {
		kept = min(kept, *c.Cut)
	}
	return c, s.m.checkQuota(ctx, f.Path, max(kept, c.Least, c.Writes.End())+c.Size-c.Writes.Bytes()-f.Length)
}

package master

import (
	"context"
	"path"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/writeback"
)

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
	if !core.Persists(s.core.WriteType(ctx, path.Dir(f.Path), pb.WritePType_MUST_CACHE)) || s.core.ReadOnly(s.core.Store.MountAt(f.Path)) {
		return nil, metastore.NewError("upload", f.Path, syscall.ENOTSUP, "No under file system is to get %s", f.Path)
	}
	err = s.core.WithLog(func(l *writeback.Log) (err error) {
		begun, err = l.BeginEarly(ctx, f)
		return err
	})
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
	err = s.core.WithLog(func(l *writeback.Log) (err error) {
		ended, err = l.SendEarly(ctx, req, f, core.RoundBlockSize(0, s.core.Options.BlockSize))
		return err
	})
	return ended, err
}

// AbortEarly gives up such an upload. That of a removed file ends by itself.
func (s *filesService) AbortEarly(ctx context.Context, req *clusterpb.EarlyUpload) (*clusterpb.EarlyUpload, error) {
	if _, err := s.writable(ctx, "upload", req.GetNumber()); err != nil {
		return nil, err
	}
	return &clusterpb.EarlyUpload{}, s.core.WithLog(func(l *writeback.Log) error { l.AbortEarly(req); return nil })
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
		c.Early, err = l.SealEarly(early, c.Size)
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

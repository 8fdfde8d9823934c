package master

import (
	"context"
	"errors"
	"path"
	"slices"
	"syscall"

	"goosefs/internal/extent"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/writeback"
)

// CopyStored has the under file system copy a file, and returns when it has. ENOTSUP says that nothing has changed, for whatever reason:
// the caller then copies the bytes itself, and learns that way of a conflict or a refusal.
func (s *filesService) CopyStored(ctx context.Context, req *clusterpb.CopyStoredRequest) (*clusterpb.FoundFile, error) {
	c := metastore.CopyStored{Header: s.core.Header(), Original: req.GetOriginal(), ID: req.GetId(), Replaces: req.GetReplaces()}
	copy(c.OpID[:], req.GetOperation())
	result, err := s.copyStored(ctx, req, c)
	if _, worded := errors.AsType[*metastore.Error](err); worded && !s.copyBegun(c) {
		err = metastore.NewError("copy", req.GetPath(), syscall.ENOTSUP, "The under file system has not copied the file: %v", err)
	}
	if err != nil {
		return nil, err
	}
	return &clusterpb.FoundFile{Info: s.core.InfoAt(&result.Inode, result.Path)}, nil
}

// copyBegun reports whether a copy is under way, or has been made.
func (s *filesService) copyBegun(c metastore.CopyStored) bool {
	return slices.ContainsFunc(s.core.Store.HeldRecords(), func(r *metastore.Record) bool { return r.File == c.ID }) || !s.core.Store.Reserved(c.ID)
}

func (s *filesService) copyStored(ctx context.Context, req *clusterpb.CopyStoredRequest, c metastore.CopyStored) (*metastore.Result, error) {
	f, err := s.named(ctx, "copy", req.GetNumber())
	if err != nil {
		return nil, err
	}
	original, _, gone := s.core.Store.Get(c.Original)
	c.Length, c.ModTime, c.BlockSize = original.Length, c.Time, core.RoundBlockSize(0, s.core.Options.BlockSize)
	to, grows := f.Path, c.Length-f.Length
	end := func() {}
	if req.GetPath() != "" {
		to, grows = path.Clean(req.GetPath()), c.Length
		c.Path = to
		err = s.mayLink(ctx, f.Path, req.GetPath())
	} else if err = s.allowWrite(ctx, to); err == nil {
		rewrite := metastore.PatchFile{Number: f.FileNumber(), ID: c.ID, Base: f.Revision, Cut: new(int64(0)), WasEmpty: f.Length == 0, Writes: extent.Spans{{To: c.Length}}}
		end, err = s.awaitOtherWriters(ctx, rewrite, f, false)
	}
	if err != nil {
		return nil, err
	}
	defer end()
	switch {
	case s.copyBegun(c):
		c.Original = 0 // so the command, which is not checked, can only get the answer to the first call
	case gone != nil, c.Path != "" && original.FileNumber() != f.FileNumber(), c.Path == "" && c.Replaces != f.ID: // the rights are those of f
		return nil, metastore.NewError("copy", to, syscall.ESTALE, "A file has been changed meanwhile")
	case original.Persistence != metastore.Persisted:
		return nil, metastore.NewError("copy", to, syscall.ENOTSUP, "The original is not persisted")
	default:
		if err := s.checkCopy(ctx, c.Original, to, grows); err != nil {
			return nil, err
		}
	}
	result, err := s.core.Change(ctx, writeback.Change{
		Path: to, Header: c.Header, Wait: true, Touched: []string{to, f.Path},
		Command: func(h metastore.Header) writeback.Command { held := c; held.Header = h; return held },
	})
	if err == nil && result.Held != 0 { // it has been applied since, and the repetition gets its result
		return s.core.ProposeReserved(ctx, c)
	}
	return result, err
}

// checkCopy returns an error unless the under file system may copy a version to a path.
func (s *filesService) checkCopy(ctx context.Context, original int64, to string, grows int64) error {
	t, err := s.core.Leads()
	if err != nil {
		return err
	}
	if s.core.Rights.AllowRead(ctx, original) != nil {
		return metastore.NewError("copy", to, syscall.EACCES, "The original may not be read")
	}
	if !core.Persists(s.core.WriteType(ctx, path.Dir(to), pb.WritePType_MUST_CACHE)) || !t.Writeback.CanCopy(s.core.Store.MountAt(to)) {
		return metastore.NewError("copy", to, syscall.ENOTSUP, "No bucket takes %s now", to)
	}
	if _, err := s.core.Metadata.Stat(ctx, to, s.core.MaxAgeFor(to, nil)); err != nil { // a directory of the bucket is in the way, too
		return err
	}
	return s.core.CheckQuota(ctx, to, grows)
}

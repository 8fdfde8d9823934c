package master

import (
	"cmp"
	"context"
	"path"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/writeback"
)

// Link gives a file another name, under which the under file system gets a copy.
func (s *filesService) Link(ctx context.Context, req *clusterpb.LinkRequest) (*clusterpb.FoundFile, error) {
	p, b := path.Clean(req.GetPath()), req.GetBytes()
	f, err := s.named(ctx, "link", req.GetNumber())
	if err == nil {
		err = s.mayLink(ctx, f.Path, req.GetPath())
	}
	if err != nil {
		return nil, err
	}
	kind := s.core.WriteType(ctx, path.Dir(p), pb.WritePType_MUST_CACHE)
	c := metastore.Link{
		Header: s.core.Header(), Number: f.FileNumber(), Revision: req.GetRevision(), Path: p, ID: b.GetId(), Content: b.GetContent(),
		BlockSize: core.RoundBlockSize(0, s.core.Options.BlockSize), Persist: core.Persists(kind) && !wire.IsSpecial(f.Symlink),
	}
	copy(c.OpID[:], req.GetOperation())
	if c.Persist {
		if err := cmp.Or(s.core.CheckHasSource("link", p, kind), s.core.CheckName("link", p, false)); err != nil {
			return nil, err
		}
	}
	if s.core.Store.Reserved(c.ID) { // else it is repeated
		if err := s.checkLink(ctx, c, b); err != nil {
			return nil, err
		}
	}
	result, err := s.core.Change(ctx, writeback.Change{
		Path: p, Header: c.Header, CacheOnly: !c.Persist, Adds: b.GetSize() > 0, Touched: []string{p},
		Command: func(h metastore.Header) writeback.Command { c.Header = h; return c },
	})
	if err == nil && c.Persist && core.WritesThrough(kind) {
		err = s.core.AwaitFile(ctx, result.Inode.ID, p)
	}
	if err != nil {
		return nil, err
	}
	return &clusterpb.FoundFile{Info: s.core.InfoAt(&result.Inode, p)}, nil
}

// mayLink lets those link to a file that may write it, as Linux does: the caller says what the bytes of the new name are.
func (s *filesService) mayLink(ctx context.Context, from, to string) error {
	if err := core.Nameable("link", to); err != nil {
		return err
	}
	if err := s.allowWrite(ctx, from); err != nil {
		return err
	}
	return s.core.Rights.Allow(ctx, &clusterpb.PublishRequest{Path: to})
}

func (s *filesService) checkLink(ctx context.Context, c metastore.Link, b *clusterpb.NewBytes) error {
	// What is only in the under file system so far is in the way as well.
	if _, err := s.core.Metadata.Stat(ctx, c.Path, s.core.MaxAgeFor(c.Path, nil)); err != nil {
		return err
	}
	if err := s.core.CheckBytes(c.Path, b, c.Persist); err != nil {
		return err
	}
	return s.core.CheckQuota(ctx, c.Path, b.GetSize())
}

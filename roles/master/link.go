package master

import (
	"context"
	"path"

	"goosefs/metastore"
	"goosefs/roles/master/internal/writeback"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pb"
)

// Link gives a file another name, under which the under file system gets a copy.
func (s *filesService) Link(ctx context.Context, req *clusterpb.LinkRequest) (*clusterpb.FoundFile, error) {
	p, b := clean(req.GetPath()), req.GetBytes()
	f, err := s.named(ctx, "link", req.GetNumber())
	if err == nil {
		err = s.mayLink(ctx, f.Path, req.GetPath())
	}
	if err != nil {
		return nil, err
	}
	admitted, err := s.m.admitName(ctx, p)
	if err != nil {
		return nil, err
	}
	defer admitted()
	kind := s.m.writeType(ctx, path.Dir(p), pb.WritePType_MUST_CACHE)
	c := metastore.Link{
		Header: s.m.head(nil), Number: f.FileNumber(), Revision: req.GetRevision(), Path: p, ID: b.GetId(), Content: b.GetContent(),
		BlockSize: roundBlockSize(0, s.m.options.BlockSize), Persist: persists(kind) && s.m.store.MountAt(p).ID != 0 && !wire.IsSpecial(f.Symlink),
	}
	copy(c.OpID[:], req.GetOperation())
	if c.Persist {
		if err := s.m.checkName("link", p, false); err != nil {
			return nil, err
		}
	}
	if s.m.store.Reserved(c.ID) { // else it is repeated
		if err := s.checkLink(ctx, c, b); err != nil {
			return nil, err
		}
	}
	result, err := s.m.change(ctx, writeback.Change{
		Path: p, Header: c.Header, CacheOnly: !c.Persist, Adds: b.GetSize() > 0, Touched: []string{p},
		Command: func(h metastore.Header) writeback.Command { c.Header = h; return c },
	})
	if err == nil && c.Persist && writesThrough(kind) {
		err = s.m.awaitFile(ctx, result.Inode.ID, p)
	}
	if err != nil {
		return nil, err
	}
	return &clusterpb.FoundFile{Info: s.describe(&result.Inode, p)}, nil
}

// mayLink lets those link to a file that may write it, as Linux does: the caller says what the bytes of the new name are.
func (s *filesService) mayLink(ctx context.Context, from, to string) error {
	if err := nameable("link", to); err != nil {
		return err
	}
	if err := s.allowWrite(ctx, from); err != nil {
		return err
	}
	return s.m.checker.Allow(ctx, &clusterpb.PublishRequest{Path: to})
}

func (s *filesService) checkLink(ctx context.Context, c metastore.Link, b *clusterpb.NewBytes) error {
	// What is only in the under file system so far is in the way as well.
	if _, err := s.m.metadata.Stat(ctx, c.Path, s.m.maxAgeFor(c.Path, nil)); err != nil {
		return err
	}
	if err := s.checkBytes(c.Path, b, c.Persist); err != nil {
		return err
	}
	return s.m.checkQuota(ctx, c.Path, b.GetSize())
}

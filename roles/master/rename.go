package master

import (
	"cmp"
	"context"
	"path"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/writeback"

	"google.golang.org/grpc"
)

// Rename moves a path, and has the under file system follow.
func (s *fileService) Rename(ctx context.Context, req *pb.RenamePRequest) (*pb.RenamePResponse, error) {
	if _, err := s.core.Leads(); err != nil {
		return nil, err
	}
	if err := core.Nameable("rename", req.GetDstPath()); err != nil {
		return nil, err
	}
	rename := metastore.Rename{Header: s.core.HeaderWith(req.GetOptions().GetCommonOptions()), Src: req.GetPath(), Dst: req.GetDstPath(), Replace: req.GetOptions().GetReplace()}
	err := s.rename(ctx, rename)
	if errno := metastore.ErrnoOf(err); errno == syscall.ESTALE || errno == syscall.EEXIST || errno == syscall.ENOENT {
		// The under file system may have said so. If the source is another version by now, that is what has the name.
		target := s.idAt(rename.Dst)
		looked := s.core.LookAgain(ctx, rename.Src, rename.Dst)
		switch now := s.idAt(rename.Dst); {
		case errno != syscall.ESTALE:
		case now != 0 && now != target: // the caller has never seen it. At ESTALE a kernel would try again, and replace it
			text := path.Clean(rename.Dst) + " already exists in the under file system, and goosefs did not create it"
			err = &metastore.Error{Text: text, Err: metastore.PathError("rename", rename.Dst, syscall.EEXIST)}
		case looked:
			err = s.rename(ctx, rename)
		}
	}
	if err == nil {
		s.core.Settings.Follow(ctx, rename.Src, rename.Dst)
	}
	return &pb.RenamePResponse{}, err
}

// RenameFile is Rename that answers with the file.
func (s *writesService) RenameFile(ctx context.Context, req *pb.RenamePRequest) (*pb.GetStatusPResponse, error) {
	if _, err := s.Rename(ctx, req); err != nil {
		return nil, err
	}
	return s.describeChanged(req.GetDstPath(), false), nil
}

func (s *fileService) rename(ctx context.Context, c metastore.Rename) error {
	wait := s.core.Settings.WaitsForStore(ctx, c.Dst)
	if !s.core.Applied(c.OpID) {
		src, err := s.core.Metadata.Stat(ctx, c.Src, metasync.AnyAge)
		if err == nil {
			c.PassedLink, _ = s.core.Store.FollowedLinkAt(path.Dir(src.Path))
			err = core.CheckLinksForMove(ctx, s.core.Store, c.Src, c.Dst)
		}
		if err == nil && src.Inode != nil && src.Inode.FollowedLink != "" {
			defer s.followAgain(ctx, c.Src, c.Dst)
			src, err = s.core.Metadata.Unfollow(ctx, src)
		}
		if err != nil {
			return err
		}
		dst, err := s.core.Metadata.Stat(ctx, c.Dst, metasync.AnyAge)
		if err == nil && c.Replace {
			dst, err = s.core.Metadata.Unfollow(ctx, dst)
		}
		if err == nil && c.Replace && src.Inode != nil && src.Inode.Dir {
			_, err = s.core.Metadata.List(ctx, dst, metasync.AnyAge) // only an empty directory is replaced
		}
		if err != nil {
			return err
		}
		if src.Inode != nil {
			if err := cmp.Or(s.checkStaysStored(ctx, src, dst.Path), s.core.CheckName("rename", c.Dst, src.Inode.Dir)); err != nil {
				return err
			}
		}
		if c.Replace {
			storeBeforeReplacing(ctx, s.core, src.Inode, dst)
		}
		// It is known to be likely that the store refuses: the caller must hear of that.
		wait = wait || src.Inode != nil && src.Inode.Xattr[metastore.ArchivedXattr] != nil
	}
	if c.Replace {
		var done func()
		c.Retention, done = s.core.Protect(ctx, c.Dst, false)
		defer done()
	}
	_, err := s.core.Change(ctx, writeback.Change{
		Path: c.Dst, Header: c.Header, Wait: wait, Touched: []string{path.Clean(c.Src), path.Clean(c.Dst)},
		Command: func(h metastore.Header) writeback.Command { c.Header = h; return c },
	})
	return err
}

// checkStaysStored refuses to take what is stored, or pending, out of all sources. At EXDEV mv would begin to copy, and first remove
// what is in its way.
func (s *fileService) checkStaysStored(ctx context.Context, src metastore.Resolution, to string) error {
	if src.Mount.ID == 0 || src.Inode.MountID != 0 || src.Inode.Persistence == metastore.NotPersisted {
		return nil
	}
	return core.CheckHasSource(s.core.Store, "rename", to, s.core.Settings.WriteType(ctx, path.Dir(to), pb.WritePType_CACHE_THROUGH))
}

// followAgain has the namespace follow a link after its rename, whichever name it has now.
func (s *fileService) followAgain(ctx context.Context, paths ...string) {
	for _, p := range paths {
		_, _ = s.core.Metadata.Stat(ctx, p, 0) // or the next refresh does
	}
}

// idAt is the id of what the namespace has at a path; 0: nothing.
func (s *fileService) idAt(p string) int64 {
	if r, err := s.core.Store.Resolve(p); err == nil && r.Inode != nil {
		return r.Inode.ID
	}
	return 0
}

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
	kind := s.core.Settings.WriteType(ctx, path.Dir(p), pb.WritePType_MUST_CACHE)
	c := metastore.Link{
		Header: s.core.Header(), Number: f.FileNumber(), Revision: req.GetRevision(), Path: p, ID: b.GetId(), Content: b.GetContent(),
		BlockSize: core.RoundBlockSize(0, s.core.Options.BlockSize), Persist: core.Persists(kind) && !wire.IsSpecial(f.Symlink),
	}
	copy(c.OpID[:], req.GetOperation())
	if c.Persist {
		if err := cmp.Or(core.CheckHasSource(s.core.Store, "link", p, kind), s.core.CheckName("link", p, false)); err != nil {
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
	if _, err := s.core.Metadata.Stat(ctx, c.Path, s.core.Settings.MaxAgeFor(c.Path, nil)); err != nil {
		return err
	}
	if err := s.core.CheckBytes(c.Path, b, c.Persist); err != nil {
		return err
	}
	return s.core.Settings.CheckQuota(ctx, c.Path, b.GetSize())
}

// explainingMoves has calls that find nothing at a path say if that is because of a move.
func explainingMoves(co *core.Core) []grpc.ServerOption {
	explain := func(ctx context.Context, err error) error {
		if metastore.IsGone(err) {
			if moved := co.CheckExpected(ctx); moved != nil {
				return moved
			}
		}
		return err
	}
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			reply, err := handler(ctx, req)
			return reply, explain(ctx, err)
		}),
		grpc.ChainStreamInterceptor(func(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
			return explain(stream.Context(), handler(srv, stream))
		}),
	}
}

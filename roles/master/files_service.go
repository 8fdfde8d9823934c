package master

import (
	"context"
	"syscall"

	"goosefs/metastore"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pb"

	"google.golang.org/grpc"
)

// filesService is for mounts, which know files by their numbers. Its calls check permissions themselves: only they know the paths.
type filesService struct {
	clusterpb.UnimplementedFilesServer
	m *Master
}

// Session serves a mount while this master leads.
func (s *filesService) Session(stream grpc.BidiStreamingServer[clusterpb.SessionReport, clusterpb.SessionNotice]) error {
	t, err := s.m.leads()
	if err != nil {
		return err
	}
	ctx, end := context.WithCancel(stream.Context())
	defer end()
	defer context.AfterFunc(t.ctx, end)()
	conn := filteredConn{stream, visibleChanges{ctx, s.m.checker, s.m.store}}
	_ = t.keeper.Table.Serve(ctx, wire.ClientOf(ctx), conn) // whatever has ended it, the mount looks for the leader again
	return wire.NotLeader(s.m.leaderAddress())
}

// Find describes a file by its number.
func (s *filesService) Find(ctx context.Context, req *clusterpb.FindRequest) (*clusterpb.FoundFile, error) {
	if err := s.m.linearize(ctx); err != nil {
		return nil, err
	}
	f, err := s.m.store.File(req.GetNumber())
	if err == nil && f.Gone {
		err = s.m.checker.AllowRead(ctx, f.ID)
	} else if err == nil {
		err = s.m.checker.AllowFound(ctx, f.Path, &pb.GetStatusPRequest{Path: &f.Path})
	}
	if err != nil {
		return nil, err
	}
	return &clusterpb.FoundFile{Info: s.describe(&f.Inode, f.Path), Gone: f.Gone}, nil
}

// allowWrite checks a change of the bytes of a file that was found by its number.
func (s *filesService) allowWrite(ctx context.Context, p string) error {
	return s.m.checker.AllowFound(ctx, p, &clusterpb.PublishRequest{Path: p, Over: clusterpb.PublishRequest_THIS_FILE})
}

func (s *filesService) describe(n *metastore.Inode, p string) *pb.FileInfo {
	r, _ := s.m.store.Resolve(p) // the path is the namespace's own
	return s.m.fileInfo(n, p, r.Mount, r.UFSPath)
}

// named finds the file that a call is to change. EIDRM says that it is retained, ENOENT that it is gone.
func (s *filesService) named(ctx context.Context, op string, number int64) (metastore.File, error) {
	if _, err := s.m.leads(); err != nil {
		return metastore.File{}, err
	}
	if !s.m.knowFiles() {
		return metastore.File{}, &metastore.Error{Text: "Not possible yet: a master or worker runs an older version", Err: pathErr(op, "", syscall.ENOTSUP)}
	}
	f, err := s.m.store.File(number)
	if err != nil {
		if err := s.m.linearize(ctx); err != nil { // another master may lead, and have made it
			return f, err
		}
		f, err = s.m.store.File(number)
	}
	if f.Gone {
		err = &metastore.Error{Text: "The file has been removed", Err: pathErr(op, "", syscall.EIDRM)} // the caller's rights are not checked yet
	}
	return f, err
}

// checkBytes is why new bytes for a path are refused. E2BIG says to write them to workers.
func (s *filesService) checkBytes(p string, b *clusterpb.NewBytes, persist bool) error {
	if err := s.m.checkContent(p, b.GetContent(), persist); err != nil {
		return &metastore.Error{Text: err.Error(), Err: pathErr("write", p, syscall.E2BIG)}
	}
	return s.m.registry.CheckLength(p, b.GetId(), roundBlockSize(0, s.m.options.BlockSize), b.GetSize())
}

// Layout says what a version consists of.
func (s *filesService) Layout(ctx context.Context, req *clusterpb.LayoutRequest) (*clusterpb.FileLayout, error) {
	if err := s.m.linearize(ctx); err != nil {
		return nil, err
	}
	p := "a changed file"
	if _, at, err := s.m.store.Get(req.GetFileId()); err == nil {
		p = at
	}
	l, err := s.m.store.Layout(req.GetFileId(), req.GetOffset())
	if err == nil {
		if err = s.m.checker.AllowRead(ctx, req.GetFileId()); errnoOf(err) == syscall.EACCES {
			return nil, pathErr("read", "a changed file", syscall.EACCES)
		}
	}
	if err != nil {
		return nil, &metastore.Error{Text: "This version of the file is gone: " + err.Error(), Err: pathErr("read", p, syscall.ESTALE)}
	}
	reply := &clusterpb.FileLayout{Plain: l.Plain, End: l.End, Replacing: l.Replacing}
	for _, piece := range l.Pieces {
		reply.Pieces = append(reply.Pieces, &clusterpb.LayoutPiece{Offset: piece.Offset, Length: piece.Length, Source: piece.Source, At: piece.At, Content: piece.Content})
	}
	mount := s.m.store.MountAt(clean(p))
	for _, part := range l.Parts {
		reply.Parts = append(reply.Parts, &clusterpb.LayoutPart{Info: s.m.fileInfo(inodeOfPart(part), p, mount, ""), Stored: part.Stored})
	}
	return reply, nil
}

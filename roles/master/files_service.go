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

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// filesService is for mounts, which know files by their numbers. Its calls check permissions themselves: only they know the paths.
type filesService struct {
	clusterpb.UnimplementedFilesServer
	core     *core.Core
	releases *releaseGate
}

// Session serves a mount while this master leads.
func (s *filesService) Session(stream grpc.BidiStreamingServer[clusterpb.SessionReport, clusterpb.SessionNotice]) error {
	t, err := s.core.Leads()
	if err != nil {
		return err
	}
	ctx, end := context.WithCancel(stream.Context())
	defer end()
	defer context.AfterFunc(t.Ctx, end)()
	conn := filteredConn{stream, visibleChanges{ctx, s.core.Rights, s.core.Store}}
	from, _ := peer.FromContext(ctx)
	if err := t.Keeper.Table.Serve(ctx, wire.ClientOf(ctx), gatedSession{conn, s.releases, from}); status.Code(err) == codes.PermissionDenied {
		return err
	}
	return s.core.NotLeader() // whatever else has ended it, the mount looks for the leader again
}

// Find describes a file by its number.
func (s *filesService) Find(ctx context.Context, req *clusterpb.FindRequest) (*clusterpb.FoundFile, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	f, err := s.core.Store.File(req.GetNumber())
	if err == nil && f.Gone {
		err = s.core.Rights.AllowRead(ctx, f.ID)
	} else if err == nil {
		err = s.core.Rights.AllowFound(ctx, f.Path, &pb.GetStatusPRequest{Path: &f.Path})
	}
	if err != nil {
		return nil, err
	}
	return &clusterpb.FoundFile{Info: s.core.InfoAt(&f.Inode, f.Path), Gone: f.Gone}, nil
}

// allowWrite checks a change of the bytes of a file that was found by its number.
func (s *filesService) allowWrite(ctx context.Context, p string) error {
	return s.core.Rights.AllowFound(ctx, p, &clusterpb.PublishRequest{Path: p, Over: clusterpb.PublishRequest_THIS_FILE})
}

// named finds the file that a call is to change. EIDRM says that it is retained, ENOENT that it is gone.
func (s *filesService) named(ctx context.Context, op string, number int64) (metastore.File, error) {
	if _, err := s.core.Leads(); err != nil {
		return metastore.File{}, err
	}
	f, err := s.core.Store.File(number)
	if err != nil {
		if err := s.core.Confirm(ctx); err != nil { // another master may lead, and have made it
			return f, err
		}
		f, err = s.core.Store.File(number)
	}
	if f.Gone && f.Origin == metastore.Superseded {
		return f, metastore.NewError(op, "", syscall.ENOENT, "The file has been replaced or removed in its source")
	}
	if f.Gone {
		err = &metastore.Error{Text: "The file has been removed", Err: metastore.PathError(op, "", syscall.EIDRM)} // the caller's rights are not checked yet
	}
	return f, err
}

// Layout says what a version consists of.
func (s *filesService) Layout(ctx context.Context, req *clusterpb.LayoutRequest) (*clusterpb.FileLayout, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	p := "a changed file"
	if _, at, err := s.core.Store.Get(req.GetFileId()); err == nil {
		p = at
	}
	l, err := s.core.Store.Layout(req.GetFileId(), req.GetOffset())
	if metastore.ErrnoOf(err) == syscall.EIO {
		return nil, err
	}
	if err == nil {
		if err = s.core.Rights.AllowRead(ctx, req.GetFileId()); metastore.ErrnoOf(err) == syscall.EACCES {
			return nil, metastore.PathError("read", "a changed file", syscall.EACCES)
		}
	}
	if err != nil {
		return nil, &metastore.Error{Text: "This version of the file is gone: " + err.Error(), Err: metastore.PathError("read", p, syscall.ESTALE)}
	}
	reply := &clusterpb.FileLayout{Plain: l.Plain, End: l.End, Replacing: l.Replacing}
	for _, piece := range l.Pieces {
		reply.Pieces = append(reply.Pieces, &clusterpb.LayoutPiece{Offset: piece.Offset, Length: piece.Length, Source: piece.Source, At: piece.At, Content: piece.Content})
	}
	mount := s.core.Store.MountAt(path.Clean(p))
	for _, part := range l.Parts {
		reply.Parts = append(reply.Parts, &clusterpb.LayoutPart{Info: s.core.FileInfo(core.InodeOfPart(part), p, mount, ""), Stored: part.Stored})
	}
	return reply, nil
}

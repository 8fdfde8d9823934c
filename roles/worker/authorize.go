package worker

import (
	"context"

	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// need is what a method asks of its caller.
type need int

const (
	needSuperuser need = iota // it removes data, which may have no other copy; also all that is not listed
	needNothing               // it gives away no byte, and changes none
	needFile                  // the permission for the file that its first message names
	needWorker
)

func needOf(method string) need {
	switch method {
	case pb.SaslAuthenticationService_Authenticate_FullMethodName, pb.BlockWorker_CheckBlocks_FullMethodName, clusterpb.Prefetch_PrefetchFiles_FullMethodName,
		clusterpb.Prefetch_NoteUses_FullMethodName, clusterpb.Process_Describe_FullMethodName, clusterpb.Process_HotFiles_FullMethodName, clusterpb.Probe_Ping_FullMethodName,
		clusterpb.Failovers_NoteFailover_FullMethodName, clusterpb.Process_CheckPorts_FullMethodName, clusterpb.Hosts_Owner_FullMethodName,
		pb.BlockWorker_CreateLocalBlock_FullMethodName, pb.BlockWorker_AvoidBlockDeadLock_FullMethodName: // official clients must hear that these two are not built
		return needNothing
	case pb.BlockWorker_ReadBlock_FullMethodName, pb.BlockWorker_WriteBlock_FullMethodName, pb.BlockWorker_OpenLocalBlock_FullMethodName,
		pb.BlockWorker_SyncCache_FullMethodName, pb.BlockWorker_AsyncCache_FullMethodName, clusterpb.Hints_Hint_FullMethodName,
		clusterpb.Failovers_CheckSource_FullMethodName:
		return needFile
	case clusterpb.Peers_ChoosePeer_FullMethodName, clusterpb.Peers_TakeBlock_FullMethodName:
		return needWorker
	}
	return needSuperuser
}

// guard checks the calls of a worker. Descriptors do not pass it: see [shortCircuit.accepts].
type guard struct {
	permissions bool
	supers      auth.Superusers
	grants      *grants
	destination func(ctx context.Context, mount int64, place string) (*clusterpb.FileSource, error)
}

func (w *Worker) newGuard() *guard {
	o := w.options
	return &guard{
		permissions: o.Permissions, supers: auth.Superusers{User: o.Login.User, Group: o.Supergroup, Groups: o.Auth.Groups},
		grants: w.grants, destination: w.masters.Destination,
	}
}

func (g *guard) serverOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			more, err := g.checkCaller(ctx, info.FullMethod)
			if more {
				err = g.checkFile(ctx, req)
			}
			if err != nil {
				return nil, err
			}
			return handler(ctx, req)
		}),
		grpc.ChainStreamInterceptor(func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
			more, err := g.checkCaller(stream.Context(), info.FullMethod)
			if err != nil {
				return err
			}
			if more {
				stream = &guardedStream{ServerStream: stream, guard: g}
			}
			return handler(srv, stream)
		}),
	}
}

// checkCaller decides what the method alone can tell. more says that it depends on the file.
func (g *guard) checkCaller(ctx context.Context, method string) (more bool, err error) {
	id, _ := auth.Of(ctx)
	ok, role := true, auth.Client
	switch needOf(method) {
	case needFile:
		if method == pb.BlockWorker_WriteBlock_FullMethodName && id.By == "" && !id.Limited {
			return false, nil // its session is lost, and it could name any user
		}
		return id.Neighbor() || g.permissions && !g.supers.Include(id), nil
	case needWorker:
		role = auth.Worker
		ok = id.ActsAs(role)
	case needSuperuser:
		ok = id.MayAdminister() && (!g.permissions || g.supers.Include(id))
	}
	if !ok {
		return false, status.Error(codes.PermissionDenied, g.supers.Explain(id, method, role))
	}
	return false, nil
}

// checkFile checks the first message of a call.
func (g *guard) checkFile(ctx context.Context, first any) error {
	id, _ := auth.Of(ctx)
	switch m := first.(type) {
	case interface{ GetBlockId() int64 }:
		var c *pb.Capability
		if with, ok := m.(interface{ GetCapability() *pb.Capability }); ok {
			c = with.GetCapability()
		}
		if m.GetBlockId() <= 0 {
			return invalid(m.GetBlockId())
		}
		return g.grants.allow(ctx, id, wire.FileID(m.GetBlockId()), false, c)
	case *pb.WriteRequest:
		c := m.GetCommand()
		if c == nil {
			break
		}
		file := wire.FileID(c.GetId())
		if o := c.GetCreateUfsFileOptions(); c.GetType() == pb.RequestType_UFS_FILE {
			to, err := g.destination(ctx, o.GetMountId(), o.GetUfsPath())
			if err != nil {
				return unknownPlace(o.GetUfsPath(), err)
			}
			file = to.GetFileId()
		}
		if id.By == "" { // its session is lost, so the masters choose the user
			id.User = ""
		}
		return g.grants.allow(ctx, id, file, true, nil)
	}
	return notCommand()
}

// guardedStream is a stream whose first message is checked. Handlers receive that before they start a goroutine.
type guardedStream struct {
	grpc.ServerStream
	guard   *guard
	allowed bool
}

// RecvMsg implements [grpc.ServerStream].
func (s *guardedStream) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	if err == nil && !s.allowed {
		err = s.guard.checkFile(s.Context(), m)
		s.allowed = err == nil
	}
	return err
}

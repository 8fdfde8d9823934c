package worker

import (
	"context"
	"maps"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/client"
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

const grantsKept = 100_000

// grants knows who may use which file: from the capability that a caller shows, or else from the masters, whose consent is
// remembered for [auth.GrantLife]. While no master leads, a permission to read that held when the leader was last heard goes on holding.
type grants struct {
	ask   func(context.Context, *clusterpb.CheckFileRequest) error
	epoch func() int // see [sources.epoch]

	withoutLeader time.Duration // for how long such a permission holds

	mu struct {
		sync.Mutex
		until map[grant]time.Time
		keys  map[int64]toldKey // of all masters, by id

		heard      time.Time // when a leader was last known
		leaderless bool      // none was when the worker last looked
	}
}

type grant struct {
	who   auth.Identity
	file  int64
	write bool
	epoch int
}

type toldKey struct {
	auth.Key
	epoch int
	until time.Time
}

// keyKept is how long a key is trusted after a master has last named it: longer than its last capability holds.
const keyKept = 2 * auth.GrantLife

func newGrants(ask func(context.Context, *clusterpb.CheckFileRequest) error, epoch func() int) *grants {
	g := &grants{ask: ask, epoch: epoch}
	g.mu.until, g.mu.keys = make(map[grant]time.Time), make(map[int64]toldKey)
	return g
}

// allow fails unless the caller may read, or write, a file. c may be nil.
func (g *grants) allow(ctx context.Context, who auth.Identity, file int64, write bool, c *pb.Capability) error {
	want, now := grant{who, file, write, g.epoch()}, time.Now()
	if g.known(want, c, now) || g.outlastsLeader(want, c, now) {
		return nil
	}
	err := g.ask(ctx, &clusterpb.CheckFileRequest{
		FileId: file, Write: write, User: who.User, Proof: int32(who.Proof), Peer: who.Peer, Uid: who.UID, Limited: who.Limited,
	})
	switch errno := errnoOf(err); {
	case err == nil:
		g.keep(want, now)
		return nil
	case errno == syscall.EACCES:
		return err
	case client.Leaderless(err) && ctx.Err() == nil:
		g.noteLeader(false, now)
		if g.outlastsLeader(want, c, now) {
			return nil
		}
	}
	return unknown(file, err)
}

// noteLeader records whether a master leads.
func (g *grants) noteLeader(leads bool, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.leaderless = !leads
	if leads {
		g.mu.heard = now
	}
}

func (g *grants) outlastsLeader(want grant, c *pb.Capability, now time.Time) bool {
	g.mu.Lock()
	heard, leaderless := g.mu.heard, g.mu.leaderless
	g.mu.Unlock()
	return leaderless && !want.write && now.Sub(heard) < g.withoutLeader && g.known(want, c, heard)
}

func (g *grants) known(want grant, c *pb.Capability, now time.Time) bool {
	g.mu.Lock()
	until, key := g.mu.until[want], g.mu.keys[c.GetKeyId()]
	g.mu.Unlock()
	return now.Before(until) || !want.write && key.epoch == want.epoch && now.Before(key.until) && key.Grants(c, want.who.User, want.file, now)
}

func (g *grants) keep(given grant, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.mu.until) >= grantsKept {
		clear(g.mu.until)
	}
	g.mu.until[given] = now.Add(auth.GrantLife)
}

// learn takes the keys that a master has told in an epoch.
func (g *grants) learn(told []*clusterpb.CapabilityKey, epoch int) {
	if len(told) == 0 {
		return
	}
	now := time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.mu.keys, func(_ int64, key toldKey) bool { return now.After(key.until) })
	for _, t := range told {
		if key := (auth.Key{ID: t.GetId()}); copy(key.Secret[:], t.GetSecret()) == len(key.Secret) {
			g.mu.keys[key.ID] = toldKey{key, epoch, now.Add(keyKept)}
		}
	}
}

package client

import (
	"context"
	"crypto/rand"
	"errors"
	"io/fs"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
)

// unaryConn is a connection for generated clients. It runs each unary call on connections of its choice, one after the other.
type unaryConn func(ctx context.Context, call unaryCall) (struct{}, error)

type unaryCall = func(context.Context, *grpc.ClientConn) (struct{}, error)

func (run unaryConn) Invoke(ctx context.Context, method string, req, reply any, options ...grpc.CallOption) error {
	_, err := run(ctx, func(ctx context.Context, conn *grpc.ClientConn) (struct{}, error) {
		return struct{}{}, conn.Invoke(ctx, method, req, reply, options...)
	})
	return err
}

// NewStream fails: a standby refuses a stream only when it is read, so the reading must happen inside [callLeader].
func (unaryConn) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errors.ErrUnsupported
}

// toLeader sends calls through [callLeader]. Their errors name op and path.
func (f *FS) toLeader(op, path string) unaryConn {
	return func(ctx context.Context, call unaryCall) (struct{}, error) { return callLeader(ctx, f, op, path, call) }
}

// toMaster sends calls through [callMaster].
func (f *FS) toMaster(addr string) unaryConn {
	return func(ctx context.Context, call unaryCall) (struct{}, error) {
		return callMaster(ctx, f.masters, addr, call)
	}
}

// files returns the leader's file service.
func (f *FS) files(op, path string) pb.FileSystemMasterClientServiceClient {
	return pb.NewFileSystemMasterClientServiceClient(f.toLeader(op, path))
}

// change runs a call that answers nothing but that it was done.
func change[Request, Reply any](ctx context.Context, call func(context.Context, Request, ...grpc.CallOption) (Reply, error), req Request) error {
	_, err := call(ctx, req)
	return err
}

// Bind returns a client whose calls reach only the history of b, and fail with ESTALE once that has ended. It is a client of its own to
// the masters, with its own reserved ids. It shares the connections of f, and ends with f.
func (f *FS) Bind(b *history.Binding) *FS {
	bound := &FS{
		cfg: f.cfg, id: rand.Text(), parent: f, binding: b, ctx: f.ctx,
		masters: f.masters, workers: f.workers, sockets: f.sockets, packs: f.packs, readers: f.readers,
	}
	bound.stats = &statBatcher{fs: bound}
	return bound
}

// History returns the history that the cluster is in. It waits for a leader.
func (f *FS) History(ctx context.Context) (history.Name, error) {
	return callLeader(unordered(ctx), f, "cluster", "/", func(ctx context.Context, conn *grpc.ClientConn) (history.Name, error) {
		s, err := clusterpb.NewClusterClient(conn).Status(ctx, &clusterpb.StatusRequest{})
		if err == nil && s.GetLeader() == "" {
			err = errLeaderless
		}
		f.learnMasters(clusterOf(s))
		return history.Of(s.GetClusterId(), s.GetEpoch()), err
	})
}

// ClusterID returns the value for [Config.ClusterID] that names this cluster. It waits for a leader.
func (f *FS) ClusterID(ctx context.Context) (string, error) {
	name, err := f.History(ctx)
	return name.Cluster(), err
}

// unbound returns the client that owns the connections.
func (f *FS) unbound() *FS {
	if f.binding != nil {
		return f.parent
	}
	return f
}

// pin restricts a call to the masters to the history that the client is bound to, if any.
func (f *FS) pin(ctx context.Context, op, path string) (context.Context, error) {
	ctx, err := f.binding.Pin(ctx)
	if err != nil {
		return ctx, &fs.PathError{Op: op, Path: path, Err: err}
	}
	return ctx, nil
}

// endedBy returns the error for a call that the leader has refused for its history, and nil for any other outcome. The client then gives
// up what it holds of that history.
func (f *FS) endedBy(op, path string, err error) error {
	if _, refused := history.Refused(err); !refused {
		return nil
	}
	f.binding.Observe(err)
	f.reserved.stale.Store(true)
	return &fs.PathError{Op: op, Path: path, Err: history.ErrEnded}
}

// checkWorkerRefusal examines the error of a call to a worker. foreign reports that the worker is in another history than the one that ctx
// is pinned to. Either of the two may be behind, so the leader decides: ended is nil if the worker is, or if no leader answers.
func (f *FS) checkWorkerRefusal(ctx context.Context, op, path string, err error) (foreign bool, ended error) {
	if _, foreign = history.Refused(err); !foreign {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, listLimit)
	defer cancel()
	if _, err := callLeader(ctx, f, op, path, askWorkers); errors.Is(err, history.ErrEnded) {
		return true, err
	}
	return true, nil
}

// Barrier holds back the calls of a client until the masters have the changes that its mount has queued.
type Barrier interface {
	// Await is called before a call to the masters, and returns the context for it. reads is the path of a call that only looks at that path
	// and its entries. It is empty for any other call.
	Await(ctx context.Context, reads string) (context.Context, error)
	// AwaitVersion is called before workers are asked for the bytes of a version.
	AwaitVersion(ctx context.Context, id int64) error
}

// OrderBehind has the calls of a client wait for a barrier, which may be nil. It is called before the client is used. It returns a
// connection to the leader whose calls do not wait, for the changes themselves.
func (f *FS) OrderBehind(b Barrier) grpc.ClientConnInterface {
	f.barrier = b
	return unaryConn(func(ctx context.Context, call unaryCall) (struct{}, error) {
		return callLeader(f.changing(unordered(ctx)), f, "write", "the queued changes", call)
	})
}

// ordering is the value of a context that narrows the wait for the barrier.
type ordering struct {
	none  bool
	reads string
}

type orderingKey struct{}

// unordered returns the context of a call that no change of the namespace matters to.
func unordered(ctx context.Context) context.Context {
	return context.WithValue(ctx, orderingKey{}, ordering{none: true})
}

// onlyReading returns the context of a lookup or a listing.
func onlyReading(ctx context.Context, path string) context.Context {
	return context.WithValue(ctx, orderingKey{}, ordering{reads: path})
}

// begin is called before each call to the masters, and returns its context.
func (f *FS) begin(ctx context.Context, op, path string) (context.Context, error) {
	ctx, err := f.pin(ctx, op, path)
	o, _ := ctx.Value(orderingKey{}).(ordering)
	if err != nil || f.barrier == nil || o.none {
		return ctx, err
	}
	behind, err := f.barrier.Await(ctx, o.reads)
	switch {
	case err == nil:
		return behind, nil
	case ctx.Err() != nil:
		return ctx, f.masters.callError(ctx, op, path, nil)
	}
	return ctx, &fs.PathError{Op: op, Path: path, Err: err}
}

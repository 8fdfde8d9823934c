package client

import (
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"sync"
	"sync/atomic"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
)

// A connection is a client's way to the masters: it finds the leader, holds calls back for the barrier, pins them to a history, and runs
// the client's work in the background. All other parts of the client make their calls to masters through it.
type connection struct {
	cfg     Config
	id      string // by which the masters tell this client from others
	masters *masters
	barrier Barrier // see [FS.OrderBehind]; nil: none

	binding      *history.Binding // see [FS.Bind]; nil: none
	owner        *connection      // of masters and ctx, if there is a binding
	historyEnded atomic.Bool      // a history has ended since [FS.Reserve] last looked, so its ids are stale

	ctx    context.Context // of what is done in the background
	cancel context.CancelFunc
	wg     sync.WaitGroup // of the same

	mu struct {
		sync.Mutex
		closed bool // nothing more is begun in the background
	}
}

// open prepares a zero connection. It connects when it is first used.
func (c *connection) open(cfg Config) {
	c.cfg, c.id, c.masters = cfg, rand.Text(), newMasters(cfg)
	c.ctx, c.cancel = context.WithCancel(context.Background())
}

// bound returns the connection of [FS.Bind].
func (c *connection) bound(b *history.Binding) connection {
	return connection{cfg: c.cfg, id: rand.Text(), masters: c.masters, binding: b, owner: c, ctx: c.ctx}
}

// stop cancels the work in the background, and lets none begin.
func (c *connection) stop() {
	c.mu.Lock()
	c.mu.closed = true
	c.mu.Unlock()
	c.cancel()
}

// close drops the connections to the masters after [connection.stop], and waits for the work in the background.
func (c *connection) close() {
	c.masters.close()
	c.wg.Wait()
}

// background does something that nobody waits for but Close.
func (c *connection) background(do func(context.Context)) {
	if c.binding != nil {
		c = c.owner
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.mu.closed {
		c.wg.Go(func() { do(c.ctx) })
	}
}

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
func (c *connection) toLeader(op, path string) unaryConn {
	return func(ctx context.Context, call unaryCall) (struct{}, error) { return callLeader(ctx, c, op, path, call) }
}

// toMaster sends calls through [callMaster].
func (c *connection) toMaster(addr string) unaryConn {
	return func(ctx context.Context, call unaryCall) (struct{}, error) {
		return callMaster(ctx, c.masters, addr, call)
	}
}

// files returns the leader's file service.
func (c *connection) files(op, path string) pb.FileSystemMasterClientServiceClient {
	return pb.NewFileSystemMasterClientServiceClient(c.toLeader(op, path))
}

// change runs a call that answers nothing but that it was done.
func change[Request, Reply any](ctx context.Context, call func(context.Context, Request, ...grpc.CallOption) (Reply, error), req Request) error {
	_, err := call(ctx, req)
	return err
}

// History returns the history that the cluster is in. It waits for a leader.
func (c *connection) History(ctx context.Context) (history.Name, error) {
	return callLeader(unordered(ctx), c, "cluster", "/", func(ctx context.Context, conn *grpc.ClientConn) (history.Name, error) {
		s, err := clusterpb.NewClusterClient(conn).Status(ctx, &clusterpb.StatusRequest{})
		if err == nil && s.GetLeader() == "" {
			err = errLeaderless
		}
		c.learnMasters(clusterOf(s))
		return history.Of(s.GetClusterId(), s.GetEpoch()), err
	})
}

// ClusterID returns the value for [Config.ClusterID] that names this cluster. It waits for a leader.
func (c *connection) ClusterID(ctx context.Context) (string, error) {
	name, err := c.History(ctx)
	return name.Cluster(), err
}

// pin restricts a call to the masters to the history that the client is bound to, if any.
func (c *connection) pin(ctx context.Context, op, path string) (context.Context, error) {
	ctx, err := c.binding.Pin(ctx)
	if err != nil {
		return ctx, &fs.PathError{Op: op, Path: path, Err: err}
	}
	return ctx, nil
}

// endedBy returns the error for a call that the leader has refused for its history, and nil for any other outcome. The client then gives
// up what it holds of that history.
func (c *connection) endedBy(op, path string, err error) error {
	if _, refused := history.Refused(err); !refused {
		return nil
	}
	c.binding.Observe(err)
	c.historyEnded.Store(true)
	return &fs.PathError{Op: op, Path: path, Err: history.ErrEnded}
}

// checkWorkerRefusal examines the error of a call to a worker. foreign reports that the worker is in another history than the one that ctx
// is pinned to. Either of the two may be behind, so the leader decides: ended is nil if the worker is, or if no leader answers.
func (c *connection) checkWorkerRefusal(ctx context.Context, op, path string, err error) (foreign bool, ended error) {
	if _, foreign = history.Refused(err); !foreign {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, listLimit)
	defer cancel()
	if _, err := callLeader(ctx, c, op, path, askWorkers); errors.Is(err, history.ErrEnded) {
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
func (c *connection) OrderBehind(b Barrier) grpc.ClientConnInterface {
	c.barrier = b
	return unaryConn(func(ctx context.Context, call unaryCall) (struct{}, error) {
		return callLeader(c.changing(unordered(ctx)), c, "write", "the queued changes", call)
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
func (c *connection) begin(ctx context.Context, op, path string) (context.Context, error) {
	ctx, err := c.pin(ctx, op, path)
	o, _ := ctx.Value(orderingKey{}).(ordering)
	if err != nil || c.barrier == nil || o.none {
		return ctx, err
	}
	behind, err := c.barrier.Await(ctx, o.reads)
	switch {
	case err == nil:
		return behind, nil
	case ctx.Err() != nil:
		return ctx, c.masters.callError(ctx, op, path, nil)
	}
	return ctx, &fs.PathError{Op: op, Path: path, Err: err}
}

// changing is the context of a call that changes something. It says which client calls, and what that wishes of the write type.
func (c *connection) changing(ctx context.Context) context.Context {
	return c.changingAs(ctx, c.cfg.Writes, defaultWriteType(ctx))
}

// changingAs is changing for a call that has write types of its own.
func (c *connection) changingAs(ctx context.Context, chosen, otherwise WriteType) context.Context {
	return wire.AsClient(wire.WithWriteWish(ctx, wire.WriteWish{Chosen: pb.WritePType(chosen), Default: pb.WritePType(otherwise)}), c.id)
}

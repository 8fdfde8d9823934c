package client

import (
	"context"
	"fmt"
	"io"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc/mem"
)

// WorkerCalls makes the calls that only a worker makes: to the masters about sources and orders, and to other workers for their blocks.
type WorkerCalls struct {
	conn    *connection
	workers *workers
}

// Destination tells a worker where a file goes that a client writes through to a place in the under file system of a mount.
func (w *WorkerCalls) Destination(ctx context.Context, mount int64, place string) (*clusterpb.FileSource, error) {
	return clusterpb.NewWorkersClient(w.conn.toLeader("write", place)).Destination(ctx, &clusterpb.DestinationRequest{MountId: mount, UfsPath: place})
}

// BeginUpload is Destination that has the masters begin an upload for the worker to fill.
func (w *WorkerCalls) BeginUpload(ctx context.Context, mount int64, place string) (*clusterpb.FileSource, error) {
	return clusterpb.NewWorkersClient(w.conn.toLeader("write", place)).Destination(ctx, &clusterpb.DestinationRequest{MountId: mount, UfsPath: place, Upload: true})
}

// InfoOfOrder is the file that a worker is to send.
func InfoOfOrder(order *clusterpb.UploadOrder) (Info, error) {
	return decodeInfo(order.GetInfo())
}

// Persisted tells the masters what came of an order to a worker to persist a file.
func (w *WorkerCalls) Persisted(ctx context.Context, what *clusterpb.PersistedRequest) error {
	return change(ctx, clusterpb.NewWorkersClient(w.conn.toLeader("persist", fmt.Sprint(what.GetFileId()))).Persisted, what)
}

// Loaded tells the masters what came of an order to a worker to load files. The reply says whether they want the rest.
func (w *WorkerCalls) Loaded(ctx context.Context, what *clusterpb.LoadedRequest) (*clusterpb.LoadedReply, error) {
	return clusterpb.NewWorkersClient(w.conn.toLeader("load", fmt.Sprint("job ", what.GetJob()))).Loaded(ctx, what)
}

// ConfirmPut returns nil if the leader still wants the request of an order.
func (w *WorkerCalls) ConfirmPut(ctx context.Context, ticket uint64) error {
	return change(ctx, clusterpb.NewWorkersClient(w.conn.toLeader("persist", "a file")).ConfirmPut, &clusterpb.ConfirmPutRequest{Ticket: ticket})
}

// peerWait is how long an owner may take to name a peer, and a peer may be silent. Giving up on busy workers sooner would put all load on
// the owner. A reader waits only for [nearWait].
const peerWait = 10 * time.Second

// ChoosePeer asks the worker that owns a file where another one should copy n bytes of it: there, or from a peer that has them.
func (w *WorkerCalls) ChoosePeer(ctx context.Context, owner Location, req *clusterpb.PeerRequest) (from Location, n int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, peerWait)
	defer cancel()
	conn, err := w.workers.conn(owner)
	if err != nil {
		return Location{}, 0, err
	}
	choice, err := clusterpb.NewPeersClient(conn).ChoosePeer(ctx, req)
	if err != nil || choice.GetWorkerId() == owner.WorkerID {
		return owner, choice.GetLength(), err
	}
	live := w.workers.list(ctx)
	i := slices.IndexFunc(live, func(l Location) bool { return l.WorkerID == choice.GetWorkerId() })
	if i < 0 {
		return Location{}, 0, fmt.Errorf("worker %d is not known to be live: %w", choice.GetWorkerId(), syscall.ENOENT)
	}
	return live[i], choice.GetLength(), nil
}

// ReadHeld is [WorkerCalls.ForwardRead] from a worker that has the bytes, or is getting them, and fetches nothing.
func (w *WorkerCalls) ReadHeld(ctx context.Context, from Location, req *pb.ReadRequest, take func(mem.Buffer) error) error {
	conn, err := w.workers.conn(from)
	if err == nil {
		err = receive(wire.OnlyHeld(ctx), conn, req, &forwarder{left: int(req.GetLength()), next: take, buffers: w.workers.buffers}, peerWait)
	}
	return wire.FromStatus("read", fmt.Sprint("block ", req.GetBlockId()), err)
}

// BlockLocations tells a worker who holds a block, or did when he was last heard of.
func (w *WorkerCalls) BlockLocations(ctx context.Context, block int64) (*clusterpb.BlockWhereabouts, error) {
	return clusterpb.NewWorkersClient(w.conn.toLeader("whereabouts", fmt.Sprint("block ", block))).Whereabouts(ctx, &clusterpb.WhereaboutsRequest{BlockId: block})
}

// ForwardRead has a worker pass a read on to another, which passes it to nobody. take gets the bytes as they come, in order, and
// their references. It returns nil once all that req asks for came, and the first error of take, which ends the read.
func (w *WorkerCalls) ForwardRead(ctx context.Context, from Location, req *pb.ReadRequest, take func(mem.Buffer) error) error {
	conn, err := w.workers.conn(from)
	if err == nil {
		err = auth.LimitWait(ctx, w.conn.cfg.Log, func() error {
			return receive(wire.Relaying(ctx), conn, req, &forwarder{left: int(req.GetLength()), next: take, buffers: w.workers.buffers}, w.conn.cfg.StreamTimeout)
		})
	}
	return wire.FromStatus("read", fmt.Sprint("block ", req.GetBlockId()), err)
}

// forwarder is a [reader.Sink] that passes each frame on before the next is received.
type forwarder struct {
	left    int
	next    func(mem.Buffer) error
	buffers mem.BufferPool
	pending *[]byte // not passed on yet
}

func (p *forwarder) Missing() int { return p.left }

func (p *forwarder) Fill(r io.Reader, n int) (err error) {
	if n > 0 {
		p.pending, p.left = p.buffers.Get(n), p.left-n
		_, err = io.ReadFull(r, *p.pending)
	}
	return err
}

func (p *forwarder) flush() error {
	frame := p.pending
	if p.pending = nil; frame == nil {
		return nil
	}
	return p.next(mem.NewBuffer(frame, p.buffers))
}

// FindSources is [FS.Source] for many files. It leaves out those that are gone or not persisted.
func (w *WorkerCalls) FindSources(ctx context.Context, files []int64) ([]*clusterpb.FileSource, error) {
	found, err := clusterpb.NewFileSourcesClient(w.conn.toLeader("source", fmt.Sprint(len(files), " files"))).FindSources(ctx, &clusterpb.FileIDs{Ids: files})
	return found.GetSources(), err
}

// CheckFile tells a worker whether one of its callers may use a file.
func (w *WorkerCalls) CheckFile(ctx context.Context, req *clusterpb.CheckFileRequest) error {
	return change(ctx, clusterpb.NewAccessClient(w.conn.toLeader("access", fmt.Sprint("file ", req.GetFileId()))).CheckFile, req)
}

// HandOver has another worker than the given one copy a block that only that has.
func (w *WorkerCalls) HandOver(ctx context.Context, from, block int64) error {
	err := unreachable("hand over", "", syscall.ENOENT, "no other worker is there to take what only this one has")
	w.workers.expireOlder(time.Second) // one may just have been started for it
	for at := range w.workers.candidatesFor(ctx, byRank(w.workers.list(ctx), block), 0) {
		if at.WorkerID == from {
			continue
		}
		conn, failed := w.workers.conn(at)
		if failed == nil {
			failed = auth.LimitWait(ctx, w.conn.cfg.Log, func() error {
				_, err := clusterpb.NewPeersClient(conn).TakeBlock(ctx, &clusterpb.TakeBlockRequest{BlockId: block})
				return err
			})
		}
		if failed == nil || ctx.Err() != nil {
			return failed
		}
		if wire.Unreached(failed) {
			w.workers.markFailed(at)
		}
		err = fmt.Errorf("worker %s cannot take it: %w", at.address(), wire.FromStatus("copy", fmt.Sprint("block ", block), failed))
	}
	return err
}

package client

import (
	"context"
	"fmt"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc/mem"
)

// peerWait is how long an owner may take to name a peer, and a peer may be silent. Giving up on busy workers sooner would put all load on
// the owner. A reader waits only for [nearWait].
const peerWait = 10 * time.Second

// ChoosePeer asks the worker that owns a file where another one should copy n bytes of it: there, or from a peer that has them.
func (f *FS) ChoosePeer(ctx context.Context, owner Location, req *clusterpb.PeerRequest) (from Location, n int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, peerWait)
	defer cancel()
	conn, err := f.workers.conn(owner)
	if err != nil {
		return Location{}, 0, err
	}
	choice, err := clusterpb.NewPeersClient(conn).ChoosePeer(ctx, req)
	if err != nil || choice.GetWorkerId() == owner.WorkerID {
		return owner, choice.GetLength(), err
	}
	live := f.workers.list(ctx)
	i := slices.IndexFunc(live, func(l Location) bool { return l.WorkerID == choice.GetWorkerId() })
	if i < 0 {
		return Location{}, 0, fmt.Errorf("worker %d is not known to be live: %w", choice.GetWorkerId(), syscall.ENOENT)
	}
	return live[i], choice.GetLength(), nil
}

// ReadHeld is [FS.ForwardRead] from a worker that has the bytes, or is getting them, and fetches nothing.
func (f *FS) ReadHeld(ctx context.Context, from Location, req *pb.ReadRequest, take func(mem.Buffer) error) error {
	conn, err := f.workers.conn(from)
	if err == nil {
		err = f.receive(wire.OnlyHeld(ctx), conn, req, &forwarder{left: int(req.GetLength()), next: take, buffers: f.workers.buffers}, peerWait)
	}
	return wire.FromStatus("read", fmt.Sprint("block ", req.GetBlockId()), err)
}

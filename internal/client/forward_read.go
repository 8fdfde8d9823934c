package client

import (
	"context"
	"fmt"
	"io"

	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc/mem"
)

// BlockLocations tells a worker who holds a block, or did when he was last heard of.
func (f *FS) BlockLocations(ctx context.Context, block int64) (*clusterpb.BlockWhereabouts, error) {
	return clusterpb.NewWorkersClient(f.toLeader("whereabouts", fmt.Sprint("block ", block))).Whereabouts(ctx, &clusterpb.WhereaboutsRequest{BlockId: block})
}

// ForwardRead has a worker pass a read on to another, which passes it to nobody. take gets the bytes as they come, in order, and
// their references. It returns nil once all that req asks for came, and the first error of take, which ends the read.
func (f *FS) ForwardRead(ctx context.Context, from Location, req *pb.ReadRequest, take func(mem.Buffer) error) error {
	conn, err := f.workers.conn(from)
	if err == nil {
		err = auth.LimitWait(ctx, f.cfg.Log, func() error {
			return f.receive(wire.Relaying(ctx), conn, req, &forwarder{left: int(req.GetLength()), next: take, buffers: f.workers.buffers}, f.cfg.StreamTimeout)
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

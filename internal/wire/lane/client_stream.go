package lane

import (
	"context"
	"io"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// Sink is a message of a client that reads its bytes from the lane by itself.
type Sink interface {
	// Fill takes exactly n bytes, at most [wire.MaxFrame], or none if it fails.
	Fill(r io.Reader, n int) error
}

// clientStream is one call on a lane. The lane goes back to the pool with the last byte or the status, and is closed if the call's context
// ends before.
type clientStream struct {
	ctx     context.Context
	pool    *Pool
	lane    *lane // nil: the call has ended
	unwatch func() bool
	left    int64     // bytes of the call
	inFrame int       // bytes of the present frame
	frame   io.Reader // of those
	err     error     // why it has ended
}

func newClientStream(ctx context.Context, p *Pool, l *lane) *clientStream {
	return &clientStream{ctx: ctx, pool: p, lane: l, unwatch: context.AfterFunc(ctx, func() { p.discard(l, false) })}
}

func (c *clientStream) Context() context.Context   { return c.ctx }
func (*clientStream) Header() (metadata.MD, error) { return nil, nil }
func (*clientStream) Trailer() metadata.MD         { return nil }
func (*clientStream) CloseSend() error             { return nil }

// SendMsg sends the request. As with gRPC, io.EOF says that RecvMsg has the reason of a failure.
func (c *clientStream) SendMsg(m any) (err error) {
	req, l := m.(*pb.ReadRequest), c.lane
	md, _ := metadata.FromOutgoingContext(c.ctx)
	c.left = req.GetLength()
	if c.left > 2*CheckedSize && time.Since(time.Unix(0, c.pool.mismatch.Load())) > refusedPause {
		md = metadata.Join(md, metadata.Pairs(checksKey, "1"))
	}
	if l.request, err = appendCall(l.request[:0], req, md, c.pool.header); err == nil {
		_, err = l.conn.Write(l.request)
	}
	if err != nil {
		c.fail(err)
		return io.EOF
	}
	return nil
}

// RecvMsg has a [Sink] take the next bytes. It takes none if the server has only said that it is at work.
func (c *clientStream) RecvMsg(m any) error {
	if c.lane == nil {
		return c.err
	}
	if c.inFrame == 0 {
		n, kind, err := readHead(c.lane.conn, &c.lane.head)
		if c.frame = c.lane.conn; kind == checksumsBit {
			var sums []byte
			sums, err = readMessage(c.lane.conn, n)
			c.frame, n = Checked(c.lane.conn, sums)
		}
		switch {
		case err != nil:
			return c.fail(err)
		case kind&statusBit != 0:
			return c.readStatus(n)
		case int64(n) > c.left:
			return c.fail(errMalformed)
		}
		c.inFrame = n
	}
	n := min(c.inFrame, wire.MaxFrame)
	if err := m.(Sink).Fill(c.frame, n); err != nil {
		return c.fail(err)
	}
	c.inFrame -= n
	if c.left -= int64(n); c.left == 0 {
		c.end(io.EOF)
	}
	return nil
}

func (c *clientStream) readStatus(n int) error {
	var s spb.Status
	message, err := readMessage(c.lane.conn, n)
	if err == nil {
		err = proto.Unmarshal(message, &s)
	}
	if err != nil {
		return c.fail(err)
	}
	if err = status.ErrorProto(&s); err == nil {
		err = io.EOF
	}
	c.end(err)
	return err
}

// end ends a call after which the lane is in order.
func (c *clientStream) end(outcome error) {
	if c.unwatch() {
		c.pool.put(c.lane)
	}
	c.lane, c.err = nil, outcome
}

// fail ends the call and its lane, and returns the status that gRPC has for a lost connection.
func (c *clientStream) fail(cause error) error {
	if c.unwatch() {
		c.pool.discard(c.lane, true)
	}
	c.lane, c.err = nil, status.Error(codes.Unavailable, "lost the connection: "+cause.Error())
	if c.ctx.Err() != nil {
		c.err = status.FromContextError(c.ctx.Err()).Err()
	} else if cause == ErrMismatch {
		c.err = cause
		c.pool.mismatch.Store(time.Now().UnixNano())
	}
	return c.err
}

package lane

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

const (
	mostLanes    = 16          // beside one gRPC connection
	refusedPause = time.Minute // after a server has not taken a lane
)

// Pool has the lanes beside one gRPC connection. They connect in the background, so no call waits for one. They end when that connection
// does, or its pings go unanswered.
type Pool struct {
	dial     func(context.Context) (net.Conn, error)
	header   metadata.MD
	mismatch atomic.Int64 // when a call last failed with [ErrMismatch], in Unix nanoseconds

	mu struct {
		sync.Mutex
		set     *lanes    // nil: gRPC has not been ready since the last ones ended
		refused time.Time // when the server last did not take a lane
	}
}

// lanes are those of one period in which gRPC is ready. The lock of the pool guards them.
type lanes struct {
	ctx   context.Context // ends with that period
	idle  []*lane         // the one used last at the end
	count int             // idle, in use or connecting
}

type lane struct {
	conn    net.Conn
	set     *lanes
	forget  func() bool // the end of its set
	used    time.Time
	request []byte
	head    [headSize]byte
}

// NewPool returns a pool that connects by dial. header is the metadata that gRPC's transport would add to a call.
func NewPool(dial func(context.Context) (net.Conn, error), header metadata.MD) *Pool {
	return &Pool{dial: dial, header: header}
}

// Preferred is the option of a ReadBlock call that may take a lane. Its caller sends one request for at least one byte, and receives into
// a [Sink]. It takes the bytes without delay: a server gives up a lane that is not read for some seconds.
type Preferred struct{ grpc.EmptyCallOption }

// DialOption has the calls of a connection use the pool. It comes after all other interceptors.
func (p *Pool) DialOption() grpc.DialOption {
	return grpc.WithChainStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, name string, open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
		for _, o := range options {
			if _, preferred := o.(Preferred); !preferred || name != method || ctx.Err() != nil {
				continue
			}
			if l := p.get(cc); l != nil {
				return newClientStream(ctx, p, l), nil
			}
		}
		return open(ctx, desc, cc, name, options...)
	})
}

// get returns an idle lane. If there is none, it has one connect for a later call.
func (p *Pool) get(cc *grpc.ClientConn) *lane {
	if cc.GetState() != connectivity.Ready {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.set == nil || p.mu.set.ctx.Err() != nil {
		ctx, end := context.WithCancel(context.Background())
		p.mu.set, p.mu.refused = &lanes{ctx: ctx}, time.Time{}
		go func() {
			defer end()
			cc.WaitForStateChange(ctx, connectivity.Ready)
		}()
	}
	set := p.mu.set
	for len(set.idle) > 0 && time.Since(set.idle[0].used) > clientIdle {
		set.idle[0].closeLocked()
		set.idle = set.idle[1:]
	}
	if last := len(set.idle) - 1; last >= 0 {
		l := set.idle[last]
		set.idle = set.idle[:last]
		return l
	}
	if set.count < mostLanes && time.Since(p.mu.refused) > refusedPause {
		set.count++
		go p.connect(set)
	}
	return nil
}

func (p *Pool) connect(set *lanes) {
	ctx, cancel := context.WithTimeout(set.ctx, handshakeWait)
	defer cancel()
	conn, err := p.dial(ctx)
	if err == nil {
		err = greet(ctx, conn)
	}
	if err == nil {
		p.put(&lane{conn: conn, set: set, forget: context.AfterFunc(set.ctx, func() { conn.Close() })})
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if set.count--; set.ctx.Err() == nil {
		p.mu.refused = time.Now()
	}
}

// greet exchanges the prefaces. It closes the connection if that fails.
func greet(ctx context.Context, conn net.Conn) error {
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	written := make(chan error, 1)
	go func() { // on a network without buffers both ends write first
		_, err := io.WriteString(conn, preface)
		written <- err
	}()
	err := skipToPreface(conn)
	if err == nil {
		err = <-written
	}
	if !stop() || err != nil {
		conn.Close()
		return errors.Join(err, ctx.Err())
	}
	return nil
}

// skipToPreface reads the HTTP/2 frames that gRPC sends first, and the preface.
func skipToPreface(r io.Reader) error {
	const frameHead, mostFrames = 9, 4
	buf := make([]byte, len(preface))
	for range mostFrames {
		if _, err := io.ReadFull(r, buf[:frameHead]); err != nil {
			return err
		}
		if string(buf[:frameHead]) != preface[:frameHead] {
			if _, err := readMessage(r, int(buf[0])<<16|int(buf[1])<<8|int(buf[2])); err != nil {
				return err
			}
			continue
		}
		if _, err := io.ReadFull(r, buf[frameHead:]); err != nil || string(buf) == preface {
			return err
		}
	}
	return errMalformed
}

func (p *Pool) put(l *lane) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l.used = time.Now()
	l.set.idle = append(l.set.idle, l)
}

// discard closes a lane that is in use. If it has broken by itself, so probably have the idle ones.
func (p *Pool) discard(l *lane, broken bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l.closeLocked()
	if !broken {
		return
	}
	for _, other := range l.set.idle {
		other.closeLocked()
	}
	l.set.idle = nil
}

func (l *lane) closeLocked() {
	l.forget()
	l.conn.Close()
	l.set.count--
}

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

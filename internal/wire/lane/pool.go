package lane

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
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
	mismatch atomic.Int64 // when a call last failed with [blockcodec.ErrMismatch], in Unix nanoseconds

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

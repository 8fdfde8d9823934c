package lane

import (
	"bufio"
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// mostServed is how many lanes a server has at once. Further clients use gRPC.
const mostServed = 4096

// Server serves the lanes of a gRPC server.
//
// It has no list of interceptors, which could differ from that of gRPC. Its own is the first of the server's, and learns the rest of the
// chain from the first ReadBlock call by gRPC. Every client makes such a call while its first lane connects.
type Server struct {
	wrap   grpc.StreamServerInterceptor
	ctx    context.Context
	cancel context.CancelFunc
	served atomic.Int32

	learn   sync.Once
	learned chan struct{} // closed when the next two are set
	service any
	handler grpc.StreamHandler
}

// NewServer returns a server whose calls pass wrap, which stands for the interceptors before that of [Server.Options].
func NewServer(wrap grpc.StreamServerInterceptor) *Server {
	s := &Server{wrap: wrap, learned: make(chan struct{})}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Options have a gRPC server with these credentials take lanes. They come before its interceptors.
func (s *Server) Options(creds credentials.TransportCredentials) []grpc.ServerOption {
	return []grpc.ServerOption{grpc.Creds(dispatching{creds, s}), grpc.ChainStreamInterceptor(s.intercept)}
}

func (s *Server) intercept(service any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if info.FullMethod == method {
		s.learn.Do(func() {
			s.service, s.handler = service, handler
			close(s.learned)
		})
	}
	return handler(service, stream)
}

// Stop ends all lanes. It is called before the Stop of the gRPC server, which waits for them.
func (s *Server) Stop() { s.cancel() }

func (s *Server) serve(conn net.Conn, from *peer.Peer) {
	ctx, end := context.WithCancel(peer.NewContext(s.ctx, from))
	defer end()
	context.AfterFunc(ctx, func() { conn.Close() })
	served := s.served.Add(1)
	defer s.served.Add(-1)
	if served > mostServed || !s.greet(ctx, conn) {
		return
	}
	idle := time.AfterFunc(serverIdle, end)
	defer idle.Stop()
	requests, info := bufio.NewReaderSize(conn, 1024), &grpc.StreamServerInfo{FullMethod: method, IsClientStream: true, IsServerStream: true}
	for ctx.Err() == nil {
		call := &serverStream{conn: conn, end: end}
		md, err := call.read(requests)
		if !idle.Stop() || err != nil {
			return
		}
		within, cancel := context.WithCancel(metadata.NewIncomingContext(ctx, md))
		if _, bare := conn.(syscall.Conn); bare && len(md[checksKey]) > 0 {
			within = context.WithValue(within, takesFiles{}, true)
		}
		call.ctx = within
		err = s.wrap(s.service, call, info, s.handler)
		cancel()
		idle.Reset(serverIdle)
		call.finish(err)
	}
}

// greet answers a preface once calls can be served, and lifts the deadline of gRPC's handshake. It reports whether it has.
func (s *Server) greet(ctx context.Context, conn net.Conn) bool {
	select {
	case <-s.learned:
	case <-time.After(handshakeWait):
		return false
	case <-ctx.Done():
		return false
	}
	_, err := io.WriteString(conn, preface)
	return err == nil && conn.SetDeadline(time.Time{}) == nil
}

type takesFiles struct{}

// TakesFiles reports whether a call can be answered with a [FileRange]. With TLS it cannot.
func TakesFiles(call context.Context) bool { return call.Value(takesFiles{}) != nil }

// serverStream is one call on a lane.
type serverStream struct {
	ctx  context.Context
	conn net.Conn
	end  func() // the lane
	req  *pb.ReadRequest
	left int64 // bytes that the client expects
	head [headSize]byte
}

func (c *serverStream) read(r io.Reader) (md metadata.MD, err error) {
	n, _, err := readHead(r, &c.head)
	if err != nil {
		return nil, err
	}
	message, err := readMessage(r, n)
	if err != nil {
		return nil, err
	}
	if md, c.req, err = parseCall(message); err == nil && c.req.GetLength() <= 0 {
		err = errMalformed
	}
	c.left = c.req.GetLength()
	return md, err
}

func (c *serverStream) Context() context.Context   { return c.ctx }
func (*serverStream) SetHeader(metadata.MD) error  { return nil }
func (*serverStream) SendHeader(metadata.MD) error { return nil }
func (*serverStream) SetTrailer(metadata.MD)       {}

// RecvMsg gives the request, and after it the end of the stream.
func (c *serverStream) RecvMsg(m any) error {
	if c.req == nil {
		return io.EOF
	}
	proto.Merge(m.(*pb.ReadRequest), c.req)
	c.req = nil
	return nil
}

// SendMsg takes [FileRange], a [Chunk] or a [pb.ReadResponse].
func (c *serverStream) SendMsg(m any) error {
	var data []byte
	switch m := m.(type) {
	case FileRange:
		c.left -= m.Len()
		err := m.Send(c.conn.(syscall.Conn), func(sums []byte) error { return c.write(sums, checksumsBit) })
		if err != nil {
			c.conn.Close() // a status would be taken for bytes
		}
		return err
	case Chunk:
		defer m.Data.Free()
		data = m.Data.ReadOnlyData()
	default:
		data = m.(*pb.ReadResponse).GetChunk().GetData()
	}
	switch {
	case int64(len(data)) > c.left:
		return errMalformed
	case c.left == 0: // the client has gone on to its next call
		return nil
	}
	c.left -= int64(len(data))
	return c.write(data, 0)
}

func (c *serverStream) write(payload []byte, flags uint32) error {
	binary.BigEndian.PutUint32(c.head[:], uint32(len(payload))|flags)
	frame := net.Buffers{c.head[:], payload}
	if len(payload) == 0 {
		frame = frame[:1]
	}
	_, err := frame.WriteTo(c.conn)
	if err != nil {
		c.end()
	}
	return err
}

// finish sends the outcome of the call, unless the client has all that it asked for.
func (c *serverStream) finish(outcome error) {
	if c.left == 0 {
		return
	}
	message, err := proto.Marshal(status.Convert(outcome).Proto())
	if err != nil {
		c.end()
		return
	}
	_ = c.write(message, statusBit) // which ends the lane if it fails
}

// dispatching are the credentials of a gRPC server that takes lanes, too. A lane is served on the goroutine of gRPC's handshake, which
// fails when the lane has ended.
type dispatching struct {
	credentials.TransportCredentials
	server *Server
}

// ServerHandshake implements [credentials.TransportCredentials].
func (d dispatching) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := d.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		return conn, info, err
	}
	c := &undecided{Conn: conn, server: d.server, peer: &peer.Peer{Addr: conn.RemoteAddr(), LocalAddr: conn.LocalAddr(), AuthInfo: info}}
	if _, bare := conn.(syscall.Conn); !bare { // with TLS the server has to speak first
		return c, info, nil
	}
	if _, first, _ := wire.Peek(conn); first != preface[0] { // gRPC meets an error again
		return conn, info, nil
	}
	_, _ = c.Read(make([]byte, len(preface)))
	return nil, nil, io.EOF
}

// Clone implements [credentials.TransportCredentials].
func (d dispatching) Clone() credentials.TransportCredentials { return d }

// undecided is a connection whose first read is that of the preface. If that is a lane's, the read serves the lane and then reports the
// end of the stream.
type undecided struct {
	net.Conn
	server  *Server
	peer    *peer.Peer
	decided bool
}

func (c *undecided) Read(p []byte) (int, error) {
	if c.decided {
		return c.Conn.Read(p)
	}
	c.decided = true
	n, err := io.ReadFull(c.Conn, p[:min(len(p), len(preface))])
	if string(p[:n]) != preface {
		return n, err
	}
	c.server.serve(c.Conn, c.peer)
	return 0, io.EOF
}

package lane

import (
	"io"
	"net"
	"syscall"

	"goosefs/internal/wire"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
)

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

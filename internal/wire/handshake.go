package wire

import (
	"net"

	"goosefs/internal/pki"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// ServerCredentials are those of a [NewServer].
func ServerCredentials() credentials.TransportCredentials {
	return serverCredentials{insecure.NewCredentials()}
}

// serverCredentials does the handshakes of a [TLS] network, and tells each call about its connection: see [pki.PeerOf].
type serverCredentials struct {
	credentials.TransportCredentials // those without security
}

// ServerHandshake implements [credentials.TransportCredentials].
func (serverCredentials) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if a, ok := conn.(accepted); ok {
		return a.handshake()
	}
	return conn, pki.Peer{Conn: conn}, nil
}

// Clone implements [credentials.TransportCredentials].
func (c serverCredentials) Clone() credentials.TransportCredentials { return c }

package pki

import (
	"cmp"
	"context"
	"crypto/x509"
	"net"

	"google.golang.org/grpc/peer"
)

// Peer is what a server knows of a connection. It is the AuthInfo of each call's [peer.Peer] on the servers of package wire.
type Peer struct {
	Name        Name              // in its verified certificate; zero if it showed none
	Certificate *x509.Certificate // that one
	Voucher     Voucher           // that it showed in place of a certificate; zero if none
	Encrypted   bool              // by TLS, for as long as it lasts
	Conn        net.Conn          // as the network accepted it, below TLS: to ask the kernel about, never to read or write
}

// Revocable is the certificate whose revocation ends the connection: the caller's, or that of the host that vouches. It may be nil.
func (p Peer) Revocable() *x509.Certificate { return cmp.Or(p.Certificate, p.Voucher.Certificate) }

// AuthType implements gRPC's credentials.AuthInfo.
func (Peer) AuthType() string { return "goosefs" }

// PeerOf is the connection of a call that is served; zero if the context is of none.
func PeerOf(ctx context.Context) Peer {
	if p, ok := peer.FromContext(ctx); ok {
		known, _ := p.AuthInfo.(Peer)
		return known
	}
	return Peer{}
}

// Caller is the verified name of who makes a call. ok is false if he showed no certificate. One that is expired, revoked or of another
// authority gets no connection, and so makes no call.
func Caller(ctx context.Context) (name Name, ok bool) {
	name = PeerOf(ctx).Name
	return name, name != Name{}
}

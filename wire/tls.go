package wire

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"goosefs/internal/pki"
)

// TLS is a network for gRPC whose connections have mutual TLS 1.3. Each handshake uses what is in the folder at that moment.
//
// Its listeners take plain connections, too, and TLS without a client's certificate. What such a caller may do is up to the server:
// see [pki.PeerOf].
type TLS struct {
	Network
	Folder   *pki.Folder
	Required bool // else it dials a server that knows no TLS in plain text
	// Voucher returns what is shown if the folder has no certificate: see [pki.Voucher]. It may be nil, or return nil.
	Voucher func() *tls.Certificate

	log     *slog.Logger
	batches sync.Pool // of *[]byte
	mu      struct {
		sync.Mutex
		open   map[*tlsConn]*x509.Certificate // of the other end
		warned time.Time                      // of a refused client
	}
}

// NewTLS puts TLS on a network. log may be nil.
func NewTLS(below Network, folder *pki.Folder, required bool, log *slog.Logger) *TLS {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	n := &TLS{Network: below, Folder: folder, Required: required, log: log}
	n.batches.New = func() any { return new([]byte) }
	n.mu.open = make(map[*tlsConn]*x509.Certificate)
	return n
}

// RequiresTLS says whether the processes on a network know each other by certificates alone.
func RequiresTLS(network Network) bool {
	n, ok := network.(*TLS)
	return ok && n.Required
}

type mastersKey struct{}

// ToMasters is a network on which a server with TLS must show a master's certificate. Else a worker's is enough.
func ToMasters(network Network) Network { return toMasters{network} }

type toMasters struct{ Network }

func (n toMasters) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return n.Network.Dial(context.WithValue(ctx, mastersKey{}, true), addr)
}

func baseConfig() *tls.Config {
	// Without tickets each connection shows its certificate anew.
	return &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{"h2"}, SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true}
}

// clientConfig shows own, which may be nil, and leaves the server's certificates to verify.
func clientConfig(own *tls.Certificate, verify func([]*x509.Certificate) error) *tls.Config {
	config := baseConfig()
	config.InsecureSkipVerify = true // of the host's name, which certificates do not have
	config.VerifyConnection = func(s tls.ConnectionState) error { return verify(s.PeerCertificates) }
	if own != nil {
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own, nil }
	}
	return config
}

// voucherProtocol is another name of h2. A client of release 0.7 shows its voucher only to a server that chooses it.
const voucherProtocol = "goosefs-voucher"

func verifyServer(c *pki.Credentials, chain []*x509.Certificate, want pki.Role) error {
	name, err := c.Verify(chain, x509.ExtKeyUsageServerAuth, time.Now())
	if err == nil && !name.Role.Includes(want) {
		err = fmt.Errorf("the certificate of %s is not that of a %s", name, want)
	}
	if err != nil {
		return fmt.Errorf("the server is not trusted: %w", err)
	}
	return nil
}

// Dial implements [Network].
func (n *TLS) Dial(ctx context.Context, addr string) (net.Conn, error) {
	raw, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	want, c := pki.Worker, n.Folder.Load()
	if ctx.Value(mastersKey{}) != nil {
		want = pki.Master
	}
	var voucher *tls.Certificate
	if c.Own == nil && n.Voucher != nil {
		voucher = n.Voucher()
	}
	config := clientConfig(cmp.Or(c.Own, voucher), func(chain []*x509.Certificate) error { return verifyServer(c, chain, want) })
	limitUnacknowledged(raw, clientPingTimeout)
	conn := n.newConn(raw)
	conn.Conn = tls.Client(conn.below, config)
	if err = conn.connect(ctx); err == nil {
		err = n.track(conn, conn.ConnectionState().PeerCertificates[0])
	}
	if err == nil {
		return conn, nil
	}
	conn.Close()
	var alert *net.OpError
	switch plain := errors.As(err, new(tls.RecordHeaderError)); {
	case plain && !n.Required:
		return n.Network.Dial(ctx, addr)
	case plain:
		return nil, errors.New("the server has no TLS, and goosefs.security.tls.mode is REQUIRED here: use OPTIONAL until all hosts have certificates")
	case errors.As(err, &alert) && alert.Op == "remote error" && voucher != nil:
		return nil, fmt.Errorf("%sthis host, which vouches for the user %s: it is revoked, or its clock is wrong; ask root to run goosefs tls status", certificateRefused, voucher.Leaf.Subject.CommonName)
	case errors.As(err, &alert) && alert.Op == "remote error" && c.Own != nil:
		why := "is revoked, or of an authority that the server does not trust"
		switch leaf := c.Own.Leaf; {
		case time.Now().After(leaf.NotAfter):
			why = "has expired"
		case len(leaf.ExtKeyUsage) > 0 && !slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageClientAuth):
			why = "lacks the extended key usage clientAuth"
		}
		return nil, fmt.Errorf("%s%s in %s, which %s: get a new one with goosefs tls issue or join", certificateRefused, c.Name, n.Folder.Dir, why)
	}
	return nil, err
}

const certificateRefused = "the server refuses the certificate of "

// CertificateRefused says whether a call failed because the server does not take the caller's certificate. gRPC keeps only the text of that.
func CertificateRefused(err error) bool {
	return err != nil && strings.Contains(err.Error(), certificateRefused)
}

// Listen implements [Network]. The connections are for a server of [NewServer], which does the handshakes.
func (n *TLS) Listen(addr string) (net.Listener, error) {
	l, err := n.Network.Listen(addr)
	if err != nil {
		return nil, err
	}
	return tlsListener{l, n}, nil
}

type tlsListener struct {
	net.Listener
	network *TLS
}

func (l tlsListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return accepted{conn, l.network}, nil
}

// accepted is a connection of which nothing is read yet.
type accepted struct {
	net.Conn
	network *TLS
}

// handshakeRecord is the first byte of a client with TLS. That of HTTP/2 is a P.
const handshakeRecord = 22

func (a accepted) handshake() (net.Conn, pki.Peer, error) {
	n, peer := a.network, pki.Peer{Conn: a.Conn}
	limitUnacknowledged(a.Conn, serverPingTimeout)
	raw := &peekedConn{Conn: a.Conn}
	first, err := raw.ahead.peek(a.Conn)
	if err != nil || first != handshakeRecord {
		return raw, peer, err
	}
	c, config := n.Folder.Load(), baseConfig()
	if c.Own != nil {
		config.Certificates = []tls.Certificate{*c.Own}
	}
	config.ClientAuth, config.NextProtos = tls.RequestClientCert, append([]string{voucherProtocol}, config.NextProtos...)
	config.VerifyConnection = func(s tls.ConnectionState) (err error) {
		if pki.IsVoucher(s.PeerCertificates) {
			peer.Voucher, err = c.VerifyVoucher(s.PeerCertificates, time.Now())
		} else if len(s.PeerCertificates) > 0 {
			peer.Certificate = s.PeerCertificates[0]
			peer.Name, err = c.Verify(s.PeerCertificates, x509.ExtKeyUsageClientAuth, time.Now())
		}
		return err
	}
	conn := n.newConn(raw)
	conn.Conn = tls.Server(conn.below, config)
	if err = conn.Handshake(); err == nil && peer.Revocable() != nil {
		err = n.track(conn, peer.Revocable())
	}
	if err != nil {
		n.warn(a.RemoteAddr(), err)
		conn.Close()
		return nil, pki.Peer{}, err
	}
	peer.Encrypted = true
	return conn, peer, nil
}

// warnEvery keeps a refused client, which tries again and again, from filling the log.
const warnEvery = 10 * time.Second

func (n *TLS) warn(from net.Addr, err error) {
	n.mu.Lock()
	due := time.Since(n.mu.warned) >= warnEvery
	if due {
		n.mu.warned = time.Now()
	}
	n.mu.Unlock()
	if due {
		n.log.Warn("a TLS handshake failed", "client", from, "err", err)
	}
}

// track has [TLS.Revoke] find a connection. It looks once more, for a revocation that came during the handshake.
func (n *TLS) track(conn *tlsConn, other *x509.Certificate) error {
	n.mu.Lock()
	n.mu.open[conn] = other
	n.mu.Unlock()
	if n.Folder.Load().Revoked.Has(other) {
		return fmt.Errorf("the certificate of %s is revoked", other.Subject.CommonName)
	}
	return nil
}

// RolesOf are the roles in the certificates with which a user is connected now.
func (n *TLS) RolesOf(user string) (roles []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, other := range n.mu.open {
		if name, _ := pki.NameOf(other); name.User == user {
			roles = append(roles, string(name.Role))
		}
	}
	slices.Sort(roles)
	return slices.Compact(roles)
}

// Revoke adds revocations to those of the folder, and closes the connections of all that are revoked.
func (n *TLS) Revoke(more pki.Revoked) {
	n.Folder.Revoke(more)
	revoked := n.Folder.Load().Revoked
	if len(revoked) == 0 {
		return
	}
	var void []*tlsConn
	n.mu.Lock()
	for conn, other := range n.mu.open {
		if revoked.Has(other) {
			void = append(void, conn)
		}
	}
	n.mu.Unlock()
	for _, conn := range void {
		conn.Close()
	}
}

// Pinned is a network for a host that has no certificate yet. It dials only masters of the authority with this [pki.Hash].
func Pinned(below Network, authority string) Network { return pinned{below, authority} }

type pinned struct {
	Network
	authority string
}

func (n pinned) Dial(ctx context.Context, addr string) (net.Conn, error) {
	raw, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(raw, clientConfig(nil, func(chain []*x509.Certificate) error {
		for i, c := range chain {
			if pki.Hash(c) == n.authority {
				return verifyServer(&pki.Credentials{Authorities: chain[i : i+1]}, chain, pki.Master)
			}
		}
		return errors.New("the server is not a master with the token's authority")
	}))
	if err = conn.HandshakeContext(ctx); errors.As(err, new(tls.RecordHeaderError)) {
		err = errors.New("the master has no TLS: set goosefs.security.tls.mode there and restart it")
	}
	if err != nil {
		raw.Close()
		return nil, err
	}
	return conn, nil
}

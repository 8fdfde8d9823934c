package wire

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/pki"

	"golang.org/x/sys/unix"
)

// TLSMode says what a [TLS] network encrypts, and whether it dials servers without TLS.
type TLSMode int

const (
	// Required encrypts every connection.
	Required TLSMode = iota
	// Optional dials a server that has no TLS in plain text.
	Optional
	// Automatic is the mode of a cluster without a token. A connection to a worker continues in the clear after its handshake, if the worker
	// has this mode too. Until the folder has a [pki.MastersFile], all servers are dialed in plain text.
	Automatic
)

// TLS is a network for gRPC whose connections are authenticated by mutual TLS 1.3. Each handshake uses what is in the folder at that moment.
//
// Its listeners take plain connections, too, and TLS without a client's certificate. What such a caller may do is up to the server:
// see [pki.PeerOf].
type TLS struct {
	Network
	Folder *pki.Folder
	Mode   TLSMode
	// Voucher returns what is shown if the folder has no certificate: see [pki.Voucher]. It may be nil, or return nil.
	Voucher func() *tls.Certificate
	// CheckWorker verifies the other end of a connection to a worker that has no certificate, in the mode [Automatic]. nil refuses those.
	CheckWorker func(context.Context, net.Conn) error

	log     *slog.Logger
	batches sync.Pool    // of *[]byte
	warned  atomic.Int64 // when a refused client was last logged, in units of warnEvery
	open    revocable
}

// NewTLS puts TLS on a network. log may be nil.
func NewTLS(below Network, folder *pki.Folder, mode TLSMode, log *slog.Logger) *TLS {
	n := &TLS{Network: below, Folder: folder, Mode: mode, log: cmp.Or(log, slog.New(slog.DiscardHandler))}
	n.batches.New = func() any { return new([]byte) }
	return n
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

// Other names of h2.
const (
	voucherProtocol = "goosefs-voucher" // a client of release 0.7 shows its voucher only to a server that chooses it
	clearProtocol   = "goosefs-clear"   // both ends leave TLS after the handshake: see [tlsConn.connect]
)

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
	want, c := pki.Worker, n.Folder.Load()
	if ctx.Value(mastersKey{}) != nil {
		want = pki.Master
	}
	if n.Mode == Automatic && len(c.Masters) == 0 {
		return n.Network.Dial(ctx, addr)
	}
	conn, _, err := n.dial(ctx, addr, c, want, n.Mode == Automatic && want == pki.Worker)
	switch {
	case !errors.Is(err, errPlain):
		return conn, err
	case n.Mode == Optional:
		return n.Network.Dial(ctx, addr)
	case n.Mode == Required:
		return nil, errors.New("the server has no TLS, and goosefs.security.tls.mode is REQUIRED here: upgrade that server, or give it a token")
	case want == pki.Master || n.CheckWorker == nil:
		return nil, err
	}
	if conn, err = n.Network.Dial(ctx, addr); err != nil {
		return nil, err
	}
	if err := n.CheckWorker(ctx, conn); err != nil {
		conn.Close()
		return nil, fmt.Errorf("%w, and is not known otherwise: %w", errPlain, err)
	}
	return conn, nil
}

var errPlain = errors.New("the server has no certificate of the cluster")

// DialVerified connects with encryption, whatever the mode, and returns the name in the server's certificate.
func (n *TLS) DialVerified(ctx context.Context, addr string) (net.Conn, pki.Name, error) {
	return n.dial(ctx, addr, n.Folder.Load(), pki.Worker, false)
}

// dial makes a handshake. It offers to continue in the clear if inClear is set.
func (n *TLS) dial(ctx context.Context, addr string, c *pki.Credentials, want pki.Role, inClear bool) (net.Conn, pki.Name, error) {
	raw, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, pki.Name{}, err
	}
	if len(c.Authorities) == 0 || n.Mode == Automatic && c.Authority != nil && c.Own == nil { // a connection would stay without the one that is being written
		raw.Close()
		return nil, pki.Name{}, errors.New("this host has no certificate yet: its master waits for the other masters")
	}
	var voucher *tls.Certificate
	if c.Own == nil && n.Voucher != nil {
		voucher = n.Voucher()
	}
	config := clientConfig(cmp.Or(c.Own, voucher), func(chain []*x509.Certificate) error { return verifyServer(c, chain, want) })
	if _, socket := raw.(syscall.Conn); socket && inClear {
		config.NextProtos = append(config.NextProtos, clearProtocol)
	}
	limitUnacknowledged(raw, clientPingTimeout)
	secured := n.newConn(raw)
	secured.Conn = tls.Client(secured.below, config)
	conn, err := secured.connect(ctx)
	var server pki.Name
	if err == nil {
		server, err = n.trackCertificate(conn, secured.ConnectionState().PeerCertificates[0])
	}
	if err != nil {
		secured.Close()
		return nil, pki.Name{}, n.explain(err, c, voucher)
	}
	return conn, server, nil
}

// explain says why a client's handshake has failed.
func (n *TLS) explain(err error, c *pki.Credentials, voucher *tls.Certificate) error {
	var alert *net.OpError
	switch {
	case errors.As(err, new(tls.RecordHeaderError)):
		return errPlain
	case errors.As(err, &alert) && alert.Op == "remote error" && voucher != nil:
		return fmt.Errorf("%sthis host, which vouches for the user %s: it is revoked, or its clock is wrong; ask root to run goosefs tls status", certificateRefused, voucher.Leaf.Subject.CommonName)
	case errors.As(err, &alert) && alert.Op == "remote error" && c.Own != nil:
		why := "is revoked, or of an authority that the server does not trust"
		switch leaf := c.Own.Leaf; {
		case time.Now().After(leaf.NotAfter):
			why = "has expired"
		case len(leaf.ExtKeyUsage) > 0 && !slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageClientAuth):
			why = "lacks the extended key usage clientAuth"
		}
		return fmt.Errorf("%s%s in %s, which %s: get a new one with goosefs tls issue or join", certificateRefused, c.Name, n.Folder.Dir(), why)
	}
	return err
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
	raw, first, err := Peek(a.Conn)
	if err != nil || first != handshakeRecord {
		return raw, peer, err
	}
	c, config := n.Folder.Load(), baseConfig()
	if c.Own == nil { // the client learns from gRPC's answer that there is no TLS
		return raw, peer, nil
	}
	config.Certificates = []tls.Certificate{*c.Own}
	config.ClientAuth, config.NextProtos = tls.RequestClientCert, append([]string{voucherProtocol}, config.NextProtos...)
	if n.Mode == Automatic {
		config.NextProtos = append([]string{clearProtocol}, config.NextProtos...)
	}
	config.VerifyConnection = func(s tls.ConnectionState) (err error) {
		if pki.IsVoucher(s.PeerCertificates) {
			peer.Voucher, err = c.VerifyVoucher(s.PeerCertificates, time.Now())
		} else if len(s.PeerCertificates) > 0 {
			peer.Certificate = s.PeerCertificates[0]
			peer.Name, err = c.Verify(s.PeerCertificates, x509.ExtKeyUsageClientAuth, time.Now())
		}
		return err
	}
	secured := n.newConn(raw)
	secured.Conn = tls.Server(secured.below, config)
	conn, err := secured.accept()
	if err == nil && peer.Revocable() != nil {
		_, err = n.trackCertificate(conn, peer.Revocable())
	}
	if err != nil {
		left := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) // as when another server has answered first
		if now := time.Now().Unix() / warnEvery; !left && n.warned.Swap(now) != now {
			n.log.Warn("a TLS handshake failed", "client", a.RemoteAddr(), "err", err)
		}
		secured.Close()
		return nil, pki.Peer{}, err
	}
	peer.Encrypted = conn == secured
	return conn, peer, nil
}

// warnEvery, in seconds, keeps a refused client from filling the log: it tries again and again.
const warnEvery = 10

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
		err = errPlain
	}
	if err != nil {
		raw.Close()
		return nil, err
	}
	return conn, nil
}

// revocable are the connections that end when a name is revoked. A bare socket does not tell when it is closed, so closed ones are
// dropped whenever the table has doubled.
type revocable struct {
	mu    sync.Mutex
	conns map[net.Conn]credit
	swept int // the size of the table after that
}

// credit is on whose word a connection is trusted, and since when.
type credit struct {
	name  pki.Name
	since time.Time
}

func (r *revocable) add(conn net.Conn, c credit) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.conns) >= 2*r.swept {
		maps.DeleteFunc(r.conns, func(conn net.Conn, _ credit) bool { return isClosed(conn) })
		r.swept = len(r.conns)
	}
	if r.conns == nil {
		r.conns = map[net.Conn]credit{}
	}
	r.conns[conn] = c
}

func (r *revocable) forget(conn net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.conns, conn)
}

// current returns a copy of the table, without closed sockets.
func (r *revocable) current() map[net.Conn]credit {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.conns, func(conn net.Conn, _ credit) bool { return isClosed(conn) })
	return maps.Clone(r.conns)
}

func isClosed(conn net.Conn) bool {
	socket, bare := conn.(syscall.Conn)
	if !bare {
		return false
	}
	raw, err := socket.SyscallConn()
	return err != nil || raw.Control(func(uintptr) {}) != nil
}

// Track has [TLS.Revoke] close a connection that rests on what a name has held since some time. It fails if that is revoked by now.
func (n *TLS) Track(conn net.Conn, name pki.Name, since time.Time) error {
	n.open.add(conn, credit{name, since})
	if n.Folder.Load().Revoked.Covers(name, since) {
		return fmt.Errorf("the certificate of %s is revoked", name.User)
	}
	return nil
}

func (n *TLS) trackCertificate(conn net.Conn, verified *x509.Certificate) (pki.Name, error) {
	name, _ := pki.NameOf(verified)
	return name, n.Track(conn, name, verified.NotBefore)
}

// RolesOf are the roles in the certificates with which a user is connected now.
func (n *TLS) RolesOf(user string) (roles []string) {
	for _, c := range n.open.current() {
		if c.name.User == user {
			roles = append(roles, string(c.name.Role))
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
	for conn, c := range n.open.current() {
		if revoked.Covers(c.name, c.since) {
			conn.Close()
		}
	}
}

// tlsConn is a connection with TLS that makes one system call for many records. crypto/tls makes one for each 16 KiB.
type tlsConn struct {
	*tls.Conn
	below   *batching
	ahead   peeked // reads Conn, once connect has
	network *TLS
	writing sync.Mutex // before below.mu
}

const tlsReadBuffer = 256 << 10

func (n *TLS) newConn(raw net.Conn) *tlsConn {
	return &tlsConn{below: &batching{Conn: raw, reader: bufio.NewReaderSize(raw, tlsReadBuffer)}, network: n}
}

// connect does a client's handshake, and returns the connection to use. In TLS 1.3 the handshake ends before the server has looked at the
// client's certificate, so connect also waits for the server's first byte, which gRPC sends unasked.
//
// With [clearProtocol] that byte is the last one in TLS, and the client answers it with one in the clear. Each end is silent until it has the
// other's byte, so neither has buffered what follows, and both go on with the bare socket.
func (c *tlsConn) connect(ctx context.Context) (net.Conn, error) {
	stop := context.AfterFunc(ctx, func() { c.below.Close() })
	conn, err := net.Conn(c), c.Handshake()
	if err == nil {
		_, err = c.ahead.peek(c.Conn)
	}
	if err == nil && c.ConnectionState().NegotiatedProtocol == clearProtocol {
		conn = c.below.Conn
		_, err = conn.Write([]byte{0})
	}
	if !stop() {
		return nil, ctx.Err()
	}
	return conn, err
}

// accept is the server's side of [tlsConn.connect].
func (c *tlsConn) accept() (net.Conn, error) {
	if err := c.Handshake(); err != nil || c.ConnectionState().NegotiatedProtocol != clearProtocol {
		return c, err
	}
	_, err := c.Write([]byte{0})
	if err == nil {
		_, err = io.ReadFull(c.below.Conn, make([]byte, 1))
	}
	return c.below.Conn, err
}

func (c *tlsConn) Read(p []byte) (int, error) { return c.ahead.read(c.Conn, p) }

func (c *tlsConn) Write(p []byte) (int, error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	batch := c.network.batches.Get().(*[]byte)
	defer c.network.batches.Put(batch)
	c.below.begin(batch)
	n, err := c.Conn.Write(p)
	if failed := c.below.flush(); failed != nil {
		return 0, failed
	}
	return n, err
}

// Close sends no alert, which could wait for a silent peer. HTTP/2 notices by itself if something is cut off.
func (c *tlsConn) Close() error {
	c.network.open.forget(c)
	return c.below.Close()
}

// batching collects what is written between begin and flush.
type batching struct {
	net.Conn
	reader *bufio.Reader

	mu    sync.Mutex // held while the socket is written, to keep records in order
	batch *[]byte    // nil: writes go out at once
}

func (b *batching) Read(p []byte) (int, error) { return b.reader.Read(p) }

func (b *batching) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.batch == nil {
		return b.Conn.Write(p)
	}
	*b.batch = append(*b.batch, p...)
	return len(p), nil
}

func (b *batching) begin(batch *[]byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	*batch = (*batch)[:0]
	b.batch = batch
}

func (b *batching) flush() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, err := b.Conn.Write(*b.batch)
	b.batch = nil
	return err
}

// peeked is the first byte of a stream, which has been looked at and is still to be read.
type peeked struct {
	first [1]byte
	held  bool
}

func (k *peeked) peek(from io.Reader) (byte, error) {
	_, err := io.ReadFull(from, k.first[:])
	k.held = err == nil
	return k.first[0], err
}

func (k *peeked) read(from io.Reader, p []byte) (int, error) {
	if !k.held || len(p) == 0 {
		return from.Read(p)
	}
	p[0], k.held = k.first[0], false
	return 1, nil
}

// Peek waits for the first byte of a connection, and returns a connection that still has it. A socket stays as it is, so gRPC holds no
// buffer for it while it is idle, and files can be sent to it by the kernel.
func Peek(conn net.Conn) (net.Conn, byte, error) {
	socket, bare := conn.(syscall.Conn)
	if !bare {
		c := &peekedConn{Conn: conn}
		first, err := c.ahead.peek(conn)
		return c, first, err
	}
	var first [1]byte // stays 0 after an error of the socket, which the next reader meets again
	raw, err := socket.SyscallConn()
	if err == nil {
		err = raw.Read(func(fd uintptr) bool {
			_, _, err := syscall.Recvfrom(int(fd), first[:], syscall.MSG_PEEK)
			return err != syscall.EAGAIN
		})
	}
	return conn, first[0], err
}

// peekedConn is a connection with a peeked byte.
type peekedConn struct {
	net.Conn
	ahead peeked
}

func (c *peekedConn) Read(p []byte) (int, error) { return c.ahead.read(c.Conn, p) }

// limitUnacknowledged has the kernel give up a connection whose data nobody acknowledges. gRPC does that only for a bare socket.
func limitUnacknowledged(conn net.Conn, limit time.Duration) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		raw.Control(func(fd uintptr) { // if it fails, pings still find a dead peer
			unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
		})
	}
}

package wire_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/test/pkitest"
	"goosefs/test/wait"

	"google.golang.org/grpc"
)

// mirror answers with what it knows of the caller, and with the bytes that it got.
type mirror struct {
	clusterpb.UnimplementedCertificatesServer
}

func (mirror) Join(ctx context.Context, req *clusterpb.JoinWithTokenRequest) (*clusterpb.CertificateFiles, error) {
	who := "plain"
	if name, ok := pki.Caller(ctx); ok {
		who = name.String()
	} else if v := pki.PeerOf(ctx).Voucher; v.User != "" {
		who = v.User + " of " + v.Host.String()
	} else if pki.PeerOf(ctx).Encrypted {
		who = "encrypted"
	}
	return &clusterpb.CertificateFiles{Files: map[string][]byte{"who": []byte(who), "data": req.GetPublicKey()}}, nil
}

func serveMirror(t *testing.T, network wire.Network) (addr string) {
	l, err := network.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := wire.NewServer(slog.New(slog.DiscardHandler))
	clusterpb.RegisterCertificatesServer(server, mirror{})
	go server.Serve(l)
	t.Cleanup(server.Stop)
	return l.Addr().String()
}

func connectTo(t *testing.T, network wire.Network, addr string) *grpc.ClientConn {
	conn, err := wire.Dial(network, addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// whoAmI is the mirror's answer, or the error.
func whoAmI(t *testing.T, conn *grpc.ClientConn) string {
	reply, err := clusterpb.NewCertificatesClient(conn).Join(t.Context(), &clusterpb.JoinWithTokenRequest{})
	if err != nil {
		return "error: " + wire.Reason(err)
	}
	return "is " + string(reply.GetFiles()["who"])
}

func TestTLSHandshakes(t *testing.T) {
	ours, theirs := pkitest.New(t), pkitest.New(t)
	on := func(files pki.Files, required bool) *wire.TLS {
		return wire.NewTLS(wire.TCP{}, pkitest.Folder(t, files), map[bool]wire.TLSMode{true: wire.Required, false: wire.Optional}[required], nil)
	}
	master, worker, alice := ours.Files(pki.Master, "m", 0), ours.Files(pki.Worker, "w", 0), ours.Files(pki.Client, "alice", 0)
	foreign := theirs.Files(pki.Client, "alice", 0)
	foreign[pki.AuthorityFile] = append(foreign[pki.AuthorityFile], alice[pki.AuthorityFile]...)
	revoking := func(files pki.Files, role pki.Role, user string) *wire.TLS {
		n := on(files, false)
		n.Revoke(pki.Revoked{{Role: role, User: user}: time.Now()})
		return n
	}
	hash := pki.Hash(ours.Authority.Certificate)
	pretender := theirs.Files(pki.Master, "m", 0) // shows our authority's certificate after its own
	pretender[pki.CertificateFile] = append(pretender[pki.CertificateFile], alice[pki.AuthorityFile]...)
	for name, c := range map[string]struct {
		client, server wire.Network
		want           string
	}{
		"mutual":                 {on(alice, true), on(worker, true), "is client/alice"},
		"to a master":            {wire.ToMasters(on(worker, true)), on(master, true), "is worker/w"},
		"no certificate":         {on(pki.Files{pki.AuthorityFile: alice[pki.AuthorityFile]}, true), on(master, true), "is encrypted"},
		"plain client":           {wire.TCP{}, on(master, true), "is plain"},
		"plain server":           {on(alice, false), wire.TCP{}, "is plain"},
		"plain server refused":   {on(alice, true), wire.TCP{}, "the server has no TLS"},
		"clock behind":           {on(ours.Files(pki.Client, "bob", -time.Minute), true), on(master, true), "is client/bob"},
		"not yet valid":          {on(alice, true), on(ours.Files(pki.Master, "m", -time.Hour), true), "check the clocks"},
		"foreign client":         {on(foreign, false), on(master, false), "error: the server refuses the certificate of client/alice"},
		"expired client":         {on(ours.Files(pki.Client, "bob", pki.Life+time.Hour), false), on(master, false), "which has expired"},
		"revoked client":         {on(alice, false), revoking(master, pki.Client, "alice"), "which is revoked"},
		"foreign server":         {on(alice, false), on(theirs.Files(pki.Master, "m", 0), false), "of another authority"},
		"expired server":         {on(alice, false), on(ours.Files(pki.Master, "m", pki.Life+time.Hour), false), "master/m expired"},
		"revoked server":         {revoking(alice, pki.Worker, "w"), on(worker, false), "worker/w is revoked"},
		"client as server":       {on(worker, false), on(alice, false), "the server is not trusted"},
		"worker as master":       {wire.ToMasters(on(alice, false)), on(worker, false), "not that of a master"},
		"pinned":                 {wire.Pinned(wire.TCP{}, hash), on(master, true), "is encrypted"},
		"pinned, other cluster":  {wire.Pinned(wire.TCP{}, hash), on(theirs.Files(pki.Master, "m", 0), true), "not a master with the token's authority"},
		"pinned, borrowed chain": {wire.Pinned(wire.TCP{}, hash), on(pretender, true), "of another authority"},
		"pinned, plain server":   {wire.Pinned(wire.TCP{}, hash), wire.TCP{}, "has no certificate of the cluster"},
	} {
		if got := whoAmI(t, connectTo(t, c.client, serveMirror(t, c.server))); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %q", name, got, c.want)
		}
	}
}

func TestTLSIsVersion13(t *testing.T) {
	a := pkitest.New(t)
	addr := serveMirror(t, wire.NewTLS(wire.TCP{}, a.Folder(pki.Master, "m"), wire.Required, nil))
	for version, ok := range map[uint16]bool{tls.VersionTLS12: false, tls.VersionTLS13: true} {
		conn, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true, MaxVersion: version})
		if (err == nil) != ok {
			t.Errorf("%s: %v", tls.VersionName(version), err)
		}
		if err == nil {
			conn.Close()
		}
	}
}

func TestRevocationClosesConnections(t *testing.T) {
	a := pkitest.New(t)
	server := wire.NewTLS(wire.TCP{}, a.Folder(pki.Master, "m"), wire.Required, nil)
	addr := serveMirror(t, server)
	as := func(user string) *grpc.ClientConn {
		conn := connectTo(t, wire.NewTLS(wire.TCP{}, a.Folder(pki.Client, user), wire.Required, nil), addr)
		if got := whoAmI(t, conn); got != "is client/"+user {
			t.Fatal(got)
		}
		return conn
	}
	alice, bob := as("alice"), as("bob")
	a.Revoked = pki.Revoked{{Role: pki.Client, User: "alice"}: time.Now()}
	server.Revoke(a.Revoked)
	if alice, bob := whoAmI(t, alice), whoAmI(t, bob); !strings.HasPrefix(alice, "error") || bob != "is client/bob" {
		t.Errorf("alice %s, bob %s", alice, bob)
	}
	as("alice") // a new certificate holds at once
}

// TestAuthorityIsReplaced goes through the three steps of a replacement, on a server and a client that both keep running.
func TestAuthorityIsReplaced(t *testing.T) {
	old, next := pkitest.New(t), pkitest.New(t)
	server, client := wire.NewTLS(wire.TCP{}, old.Folder(pki.Worker, "w"), wire.Required, nil), wire.NewTLS(wire.TCP{}, old.Folder(pki.Client, "old"), wire.Required, nil)
	addr := serveMirror(t, server)
	first := connectTo(t, client, addr)
	both := pki.EncodeCertificates(old.Authorities[0], next.Authorities[0])
	w, c := next.Files(pki.Worker, "w", 0), next.Files(pki.Client, "new", 0)
	for i, step := range []struct {
		on   *wire.TLS
		file string
		text []byte
		want string
	}{
		{server, pki.AuthorityFile, both, "old"}, {client, pki.AuthorityFile, both, "old"},
		{server, pki.KeyFile, w[pki.KeyFile], "old"}, {server, pki.CertificateFile, w[pki.CertificateFile], "old"},
		{client, pki.CertificateFile, c[pki.CertificateFile], "old"}, {client, pki.KeyFile, c[pki.KeyFile], "new"},
		{server, pki.AuthorityFile, w[pki.AuthorityFile], "new"}, {client, pki.AuthorityFile, c[pki.AuthorityFile], "new"},
	} {
		if err := (pki.Files{step.file: step.text}).Write(step.on.Folder.Dir()); err != nil {
			t.Fatal(err)
		}
		if kept, fresh := whoAmI(t, first), whoAmI(t, connectTo(t, client, addr)); kept != "is client/old" || fresh != "is client/"+step.want {
			t.Errorf("step %d: the first connection %s, a new one %s", i, kept, fresh)
		}
	}
	stale := wire.NewTLS(wire.TCP{}, old.Folder(pki.Client, "old"), wire.Required, nil)
	if got := whoAmI(t, connectTo(t, stale, addr)); !strings.HasPrefix(got, "error") {
		t.Errorf("the old authority still counts: %s", got)
	}
}

// tap records what passes the connections that it dials.
type tap struct {
	wire.TCP
	mu     sync.Mutex
	seen   []byte
	writes int
}

func (n *tap) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := n.TCP.Dial(ctx, addr)
	return tapped{conn, n}, err
}

func (n *tap) Write(p []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.seen = append(n.seen, p...)
	return len(p), nil
}

type tapped struct {
	net.Conn
	tap *tap
}

func (c tapped) Read(p []byte) (int, error) { return io.TeeReader(c.Conn, c.tap).Read(p) }

func (c tapped) Write(p []byte) (int, error) {
	c.tap.mu.Lock()
	c.tap.writes++
	c.tap.mu.Unlock()
	return io.MultiWriter(c.tap, c.Conn).Write(p)
}

func TestTLSHidesDataAndBatchesRecords(t *testing.T) {
	a := pkitest.New(t)
	addr := serveMirror(t, wire.NewTLS(wire.TCP{}, a.Folder(pki.Worker, "w"), wire.Required, nil))
	const marker = "a marker of 16 B"
	data := bytes.Repeat([]byte(marker), 256<<10) // 256 records
	for _, secure := range []bool{false, true} {
		below := &tap{}
		var network wire.Network = below
		if secure {
			network = wire.NewTLS(below, a.Folder(pki.Client, "alice"), wire.Required, nil)
		}
		reply, err := clusterpb.NewCertificatesClient(connectTo(t, network, addr)).Join(t.Context(), &clusterpb.JoinWithTokenRequest{PublicKey: data})
		if err != nil || !bytes.Equal(reply.GetFiles()["data"], data) {
			t.Fatalf("the data does not come back: %v", err)
		}
		below.mu.Lock()
		if shown := bytes.Contains(below.seen, []byte(marker)); shown == secure || below.writes > 64 {
			t.Errorf("TLS %v: the data is visible: %v; %d writes", secure, shown, below.writes)
		}
		below.mu.Unlock()
	}
}

func TestTLSDialEndsWithItsContext(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		if conn, err := l.Accept(); err == nil {
			conn.Read(make([]byte, 1))
			cancel()
			io.Copy(io.Discard, conn)
			conn.Close()
		}
	}()
	if _, err := wire.NewTLS(wire.TCP{}, pkitest.New(t).Folder(pki.Client, "a"), wire.Optional, nil).Dial(ctx, l.Addr().String()); err != context.Canceled {
		t.Errorf("got %v", err)
	}
}

// closed is the network of a master's host in a closed cluster without a token.
func closed(t *testing.T, files pki.Files) *wire.TLS {
	files[pki.MastersFile] = []byte("m1:9200\n")
	return wire.NewTLS(wire.TCP{}, pkitest.Folder(t, files), wire.Automatic, nil)
}

func TestOnlyConnectionsToWorkersWithoutATokenLeaveTLS(t *testing.T) {
	a := pkitest.New(t)
	automatic, required := closed(t, a.Files(pki.Master, "m", 0)), wire.NewTLS(wire.TCP{}, a.Folder(pki.Master, "m"), wire.Required, nil)
	for name, c := range map[string]struct {
		client, server wire.Network
		bare           bool
	}{
		"to a worker":           {automatic, automatic, true},
		"to a master":           {wire.ToMasters(automatic), automatic, false},
		"a client with a token": {required, automatic, false},
		"a server with a token": {automatic, required, false},
	} {
		addr := serveMirror(t, c.server)
		conn, err := c.client.Dial(t.Context(), addr)
		if err != nil {
			t.Fatal(name, err)
		}
		conn.Close()
		if _, bare := conn.(*net.TCPConn); bare != c.bare {
			t.Errorf("%s: %T", name, conn)
		}
		if who := whoAmI(t, connectTo(t, c.client, addr)); !strings.Contains(who, "master/m") {
			t.Errorf("%s: the caller %s", name, who)
		}
	}
}

func TestRevocationEndsAConnectionInTheClear(t *testing.T) {
	a := pkitest.New(t)
	server := closed(t, a.Files(pki.Master, "m", 0))
	addr := serveMirror(t, server)
	conn := connectTo(t, closed(t, a.Files(pki.Worker, "w", 0)), addr)
	if who := whoAmI(t, conn); !strings.Contains(who, "worker/w") {
		t.Fatal(who)
	}
	server.Revoke(pki.Revoked{{Role: pki.Worker, User: "w"}: time.Now()})
	wait.Until(t, "the worker is refused", func() bool { return strings.Contains(whoAmI(t, conn), "is revoked") })
	if roles := server.RolesOf("w"); roles != nil {
		t.Errorf("still connected as %v", roles)
	}
}

// While a master or worker is down, another user of its host may listen in its place.
func TestClosedHostDialsNoServerWithoutProof(t *testing.T) {
	a, addr := pkitest.New(t), serveMirror(t, wire.TCP{})
	checked := func(err error) *wire.TLS {
		n := closed(t, a.Files(pki.Master, "m", 0))
		n.CheckWorker = func(context.Context, net.Conn) error { return err }
		return n
	}
	halfWritten := a.Files(pki.Master, "m", 0)
	delete(halfWritten, pki.KeyFile)
	for want, n := range map[string]wire.Network{
		"is ":                                wire.NewTLS(wire.TCP{}, a.Folder(pki.Master, "m"), wire.Automatic, nil), // not closed yet
		"is":                                 checked(nil),
		"is not known otherwise: eve has it": checked(errors.New("eve has it")),
		"has no certificate of the cluster":  wire.ToMasters(checked(nil)),
		"has no certificate yet":             closed(t, halfWritten),
		"this host has no certificate yet":   closed(t, pki.Files{}),
	} {
		if got := whoAmI(t, connectTo(t, n, addr)); !strings.Contains(got, want) || strings.HasPrefix(got, "error") != (len(want) > len("is ")) {
			t.Errorf("%s, want %q", got, want)
		}
	}
}

// vouched is the network of alice, for whom worker/w vouches.
func vouched(t *testing.T, a pkitest.Authority) *wire.TLS {
	text, err := a.Folder(pki.Worker, "w").Load().Vouch("alice", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	voucher, err := a.ParseVoucher(text, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	n := wire.NewTLS(wire.TCP{}, pkitest.Folder(t, pki.Files{pki.AuthorityFile: pki.EncodeCertificates(a.Authorities...)}), wire.Required, nil)
	n.Voucher = func() *tls.Certificate { return voucher }
	return n
}

func TestRevocationOfAHostEndsTheConnectionsOfItsUsers(t *testing.T) {
	a := pkitest.New(t)
	server := wire.NewTLS(wire.TCP{}, a.Folder(pki.Master, "m"), wire.Required, nil)
	conn := connectTo(t, vouched(t, a), serveMirror(t, server))
	if got := whoAmI(t, conn); got != "is alice of worker/w" {
		t.Fatal(got)
	}
	server.Revoke(pki.Revoked{{Role: pki.Worker, User: "w"}: time.Now()})
	if got := whoAmI(t, conn); !strings.HasPrefix(got, "error") {
		t.Errorf("after the revocation: %s", got)
	}
}

// A client of release 0.7 shows its voucher only if the server chooses this protocol.
func TestServerChoosesTheProtocolOfVouchers(t *testing.T) {
	server := wire.NewTLS(wire.TCP{}, pkitest.New(t).Folder(pki.Master, "m"), wire.Required, nil)
	conn, err := tls.Dial("tcp", serveMirror(t, server), &tls.Config{NextProtos: []string{"goosefs-voucher", "h2"}, InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if got := conn.ConnectionState().NegotiatedProtocol; got != "goosefs-voucher" {
		t.Errorf("it chooses %q", got)
	}
}

package auth

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/test/pkitest"
)

// serve runs a server with a service, which may be nil, and returns its address.
func serve(t *testing.T, n wire.Network, service clusterpb.HostsServer) string {
	l, err := n.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := wire.NewServer(slog.New(slog.DiscardHandler))
	if service != nil {
		clusterpb.RegisterHostsServer(server, service)
	}
	go server.Serve(l)
	t.Cleanup(server.Stop)
	return l.Addr().String()
}

// farHost gives one answer about every socket.
type farHost struct {
	clusterpb.UnimplementedHostsServer
	owner *clusterpb.SocketOwner
}

func (h farHost) Owner(context.Context, *clusterpb.Connection) (*clusterpb.SocketOwner, error) {
	return h.owner, nil
}

// farConn is a connection from 192.0.2.1, an address that no host has.
type farConn struct {
	net.Conn
	closed bool
}

func (*farConn) LocalAddr() net.Addr  { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 9), Port: 9203} }
func (*farConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 40000} }
func (c *farConn) Close() error       { c.closed = true; return nil }

func TestWhatAWorkerLearnsOfACaller(t *testing.T) {
	a := pkitest.New(t)
	on := func(role pki.Role, name string, mode wire.TLSMode) *wire.TLS {
		return wire.NewTLS(wire.TCP{}, a.Folder(role, name), mode, nil)
	}
	m2, root := pki.Name{Role: pki.Master, User: "m2"}, &clusterpb.SocketOwner{User: "root", Own: true}
	host := func(n wire.Network, owner *clusterpb.SocketOwner) []string {
		return []string{serve(t, n, farHost{owner: owner})}
	}
	for name, c := range map[string]struct {
		servers     []string // at the caller's address
		named, open bool
		mode        wire.TLSMode // of the worker
		want        Owner
		failure     string
	}{
		"a stranger":      {mode: wire.Optional},
		"a named network": {named: true, want: Owner{Named: true}},
		"a user":          {servers: host(on(pki.Master, "m2", 0), &clusterpb.SocketOwner{User: "eve"}), want: Owner{User: "eve", Host: m2}},
		"root":            {servers: host(on(pki.Master, "m2", 0), root), mode: wire.Optional, want: Owner{User: "root", Own: true, Host: m2}},
		"root, with a token": {
			servers: host(on(pki.Master, "m2", 0), root), want: Owner{User: "root", Own: true, Host: pki.Name{Role: pki.Mount, User: "m2"}},
		},
		"a squatter without TLS":        {servers: host(wire.TCP{}, root), failure: "has no certificate of the cluster"},
		"the same in a named network":   {servers: host(wire.TCP{}, root), named: true, want: Owner{Named: true}},
		"a squatter with an authority":  {servers: host(wire.NewTLS(wire.TCP{}, pkitest.New(t).Folder(pki.Master, "m2"), 0, nil), root), failure: "is not trusted"},
		"an open cluster":               {open: true, mode: wire.Optional, want: Owner{Open: true}},
		"an open cluster, with a token": {open: true},
	} {
		var gate Options
		if c.named {
			gate.Networks = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
		}
		n := on(pki.Master, "m1", wire.Required)
		m := NewIdentMaster(gate, n, func() []string { return c.servers }, func() bool { return c.open })
		m.names = NewGroups(func(string) ([]string, error) { return []string{"192.0.2.1"}, nil }, time.Hour)
		masters := []string{serve(t, n, m)}
		worker, conn := IdentAsker{on(pki.Worker, "w", c.mode), func() []string { return masters }}, &farConn{}
		got, err := worker.Remote(t.Context(), conn)
		if got.User == "" {
			got.Host = pki.Name{}
		}
		if got != c.want || (err != nil) != (c.failure != "") || err != nil && !strings.Contains(err.Error(), c.failure) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
		if err := worker.CheckWorker(t.Context(), conn); (err == nil) != (c.want.Own || c.open) {
			t.Errorf("%s, as a worker without a certificate: %v", name, err)
		}
		if worker.Network.Revoke(pki.Revoked{m2: time.Now()}); conn.closed != (got.User != "") {
			t.Errorf("%s: closed=%v after its host was revoked", name, conn.closed)
		}
	}
}

func TestClusterOfRelease07IsOpen(t *testing.T) {
	masters := []string{serve(t, wire.TCP{}, nil)}
	worker := IdentAsker{wire.NewTLS(wire.TCP{}, pki.Empty(nil), wire.Automatic, nil), func() []string { return masters }}
	if got, err := worker.Remote(t.Context(), &farConn{}); !got.Open || err != nil {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestHostAnswersOnlyMasters(t *testing.T) {
	a := pkitest.New(t)
	addr := serve(t, wire.NewTLS(wire.TCP{}, a.Folder(pki.Worker, "w"), wire.Required, nil), IdentHost{})
	ours, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer ours.Close()
	here, there := Ends(ours)
	for _, c := range []struct {
		role pki.Role
		req  *clusterpb.Connection
		want string
	}{
		{pki.Master, encodeEnds(there, here), ProcessUser()},
		{pki.Master, &clusterpb.Connection{Local: "here"}, "the connection: "},
		{pki.Worker, encodeEnds(there, here), "needs a master's certificate"},
	} {
		cc, _ := wire.Dial(wire.NewTLS(wire.TCP{}, a.Folder(c.role, "h"), wire.Required, nil), addr)
		defer cc.Close()
		reply, err := clusterpb.NewHostsClient(cc).Owner(t.Context(), c.req)
		if got := reply.GetUser() + wire.Reason(err); !strings.Contains(got, c.want) {
			t.Errorf("%s: %q, want %q", c.role, got, c.want)
		}
	}
}

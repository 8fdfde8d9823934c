package auth

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// The ident service finds out who has the other end of a connection that shows no certificate, as the protocol of RFC 1413 does.
//
// Official clients have no TLS. So a master asks the master or worker at the caller's address, whose kernel knows who has that socket, and whose
// certificate makes the answer count. A worker asks a master to do that. Only addresses of the cluster's own hosts are ever dialed.

const (
	hostTimeout   = time.Second     // for the answer of a caller's host
	masterTimeout = 2 * hostTimeout // for that of a master, which may ask such a host
	namesKept     = 30 * time.Second
)

// IdentHost answers for the users of this host.
type IdentHost struct {
	clusterpb.UnimplementedHostsServer
	Gate Options
}

// Owner implements [clusterpb.HostsServer].
func (h IdentHost) Owner(ctx context.Context, req *clusterpb.Connection) (*clusterpb.SocketOwner, error) {
	if caller, _ := pki.Caller(ctx); caller.Role != pki.Master {
		return nil, status.Error(codes.PermissionDenied, "this call needs a master's certificate")
	}
	local, remote, err := parseEnds(req)
	if err != nil {
		return nil, err
	}
	owner, err := h.Gate.LocalOwner(local, remote)
	return encode(owner), err
}

// IdentMaster answers for the users of all hosts of its cluster.
type IdentMaster struct {
	IdentHost
	network *wire.TLS // nil: the cluster is on this host alone
	servers func() []string
	open    func() bool
	names   *Groups // the addresses of each host
}

// NewIdentMaster makes the service of a master. servers returns the addresses of all masters and live workers, and open whether the cluster is one
// of release 0.7 that has not closed yet.
func NewIdentMaster(gate Options, network wire.Network, servers func() []string, open func() bool) *IdentMaster {
	m := &IdentMaster{IdentHost: IdentHost{Gate: gate}, servers: servers, open: open}
	m.network, _ = network.(*wire.TLS)
	m.names = NewGroups(func(host string) ([]string, error) { return m.network.Lookup(host) }, namesKept)
	return m
}

// Identify implements [clusterpb.HostsServer].
func (m *IdentMaster) Identify(ctx context.Context, req *clusterpb.Connection) (*clusterpb.SocketOwner, error) {
	if id, _ := Of(ctx); id.Limited && !id.Verified() {
		return nil, status.Error(codes.PermissionDenied, "this call needs a verified caller")
	}
	local, remote, err := parseEnds(req)
	if err != nil {
		return nil, err
	}
	owner, err := m.find(ctx, local, remote)
	return encode(owner), err
}

// Remote is the master's [Options.Remote].
func (m *IdentMaster) Remote(ctx context.Context, conn net.Conn) (Owner, error) {
	local, remote := Ends(conn)
	owner, err := m.find(ctx, local, remote)
	return trust(m.network, conn, owner, err)
}

func (m *IdentMaster) find(ctx context.Context, local, remote netip.AddrPort) (Owner, error) {
	if m.network == nil || m.open() {
		return Owner{Open: m.open()}, nil
	}
	owner, err := m.Gate.LocalOwner(local, remote)
	if owner.Host = m.network.Folder.Load().Name; owner.User == "" && err == nil && !m.Gate.NoKernel {
		owner, err = firstAnswer(ctx, hostTimeout, m.serversAt(remote.Addr()), func(ctx context.Context, addr string) (Owner, error) {
			return m.askHost(ctx, addr, local, remote)
		})
	}
	if owner.Named = m.Gate.Admits(remote.Addr()); err != nil && !owner.Named {
		return Owner{}, status.Error(codes.Unavailable, err.Error())
	}
	return owner, nil
}

// serversAt returns the masters and workers whose host has an address.
func (m *IdentMaster) serversAt(at netip.Addr) []string {
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(m.servers()))), func(addr string) bool {
		host, _, _ := net.SplitHostPort(addr)
		return !slices.Contains(m.names.Of(host), at.String())
	})
}

func (m *IdentMaster) askHost(ctx context.Context, addr string, local, remote netip.AddrPort) (Owner, error) {
	conn, host, err := m.network.DialVerified(ctx, addr)
	if err != nil {
		return Owner{}, err
	}
	defer conn.Close()
	cc, err := wire.Dial(connectedPair{conn: conn}, addr)
	if err != nil {
		return Owner{}, err
	}
	defer cc.Close()
	reply, err := clusterpb.NewHostsClient(cc).Owner(ctx, encodeEnds(local, remote))
	return Owner{User: reply.GetUser(), Own: reply.GetOwn(), Host: host}, err
}

// connectedPair is a network of one connection, which has been made.
type connectedPair struct {
	wire.Network
	conn net.Conn
}

func (c connectedPair) Dial(context.Context, string) (net.Conn, error) { return c.conn, nil }

// IdentAsker asks the masters, for a worker or a client.
type IdentAsker struct {
	Network *wire.TLS
	Masters func() []string
}

// Remote is a worker's [Options.Remote].
func (a IdentAsker) Remote(ctx context.Context, conn net.Conn) (Owner, error) {
	owner, err := a.ask(ctx, conn)
	return trust(a.Network, conn, owner, err)
}

// CheckWorker is a client's [wire.TLS.CheckWorker]. While a worker is down, any user of its host can listen at its address.
func (a IdentAsker) CheckWorker(ctx context.Context, conn net.Conn) error {
	owner, err := a.ask(ctx, conn)
	if err == nil && !owner.Own && !owner.Open {
		err = errors.New("neither root nor the servers' user of a host of the cluster runs it")
	}
	return err
}

func (a IdentAsker) ask(ctx context.Context, conn net.Conn) (Owner, error) {
	req := encodeEnds(Ends(conn))
	return firstAnswer(ctx, masterTimeout, a.Masters(), func(ctx context.Context, addr string) (Owner, error) {
		cc, err := wire.Dial(wire.ToMasters(a.Network), addr)
		if err != nil {
			return Owner{}, err
		}
		defer cc.Close()
		r, err := clusterpb.NewHostsClient(cc).Identify(ctx, req)
		if status.Code(err) == codes.Unimplemented { // release 0.7
			return Owner{Open: true}, nil
		}
		return Owner{User: r.GetUser(), Own: r.GetOwn(), Host: pki.Name{Role: pki.Role(r.GetHostRole()), User: r.GetHost()}, Named: r.GetNamed(), Open: r.GetOpen()}, err
	})
}

// trust is what a server makes of an answer. The connection ends if the host is revoked. Where all else is encrypted, the cluster is never open, and
// nobody administers without a certificate.
func trust(n *wire.TLS, conn net.Conn, owner Owner, err error) (Owner, error) {
	if err == nil && owner.User != "" {
		err = n.Track(conn, owner.Host, time.Now())
	}
	if n.Mode == wire.Required {
		if owner.Open = false; owner.Own {
			owner.Host.Role = pki.Mount
		}
	}
	return owner, err
}

// firstAnswer asks all addresses at once. It fails if none answers. Without addresses the answer is that of a stranger.
func firstAnswer(ctx context.Context, timeout time.Duration, addrs []string, ask func(context.Context, string) (Owner, error)) (Owner, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	type answer struct {
		owner Owner
		addr  string
		err   error
	}
	answers := make(chan answer, len(addrs))
	for _, addr := range addrs {
		go func() {
			owner, err := ask(ctx, addr)
			answers <- answer{owner, addr, err}
		}()
	}
	var reasons []string
	for range addrs {
		a := <-answers
		if a.err == nil {
			return a.owner, nil
		}
		reasons = append(reasons, fmt.Sprintf("%s: %s", a.addr, wire.Reason(a.err)))
	}
	if reasons == nil {
		return Owner{}, nil
	}
	return Owner{}, errors.New(strings.Join(reasons, "; "))
}

func encodeEnds(local, remote netip.AddrPort) *clusterpb.Connection {
	return &clusterpb.Connection{Local: local.String(), Remote: remote.String()}
}

func parseEnds(c *clusterpb.Connection) (local, remote netip.AddrPort, err error) {
	if local, err = netip.ParseAddrPort(c.GetLocal()); err == nil {
		remote, err = netip.ParseAddrPort(c.GetRemote())
	}
	if err != nil {
		err = status.Error(codes.InvalidArgument, "the connection: "+err.Error())
	}
	return local, remote, err
}

func encode(o Owner) *clusterpb.SocketOwner {
	return &clusterpb.SocketOwner{User: o.User, Own: o.Own, HostRole: string(o.Host.Role), Host: o.Host.User, Named: o.Named, Open: o.Open}
}

package auth

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"runtime"
	"strconv"
	"sync"
	"weak"

	"goosefs/accounts"
	"goosefs/internal/pki"
	"goosefs/wire"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// origin is what a server knows of a connection, whatever the caller says.
type origin struct {
	proof Proof
	role  Role
	host  bool // as in [Identity]
	admin bool
	user  string
	uid   uint32
	own   bool       // the kernel names root or the user of this process, who can read all that the process has
	from  netip.Addr // of an unverified caller; invalid if the network has no such addresses

	voucher   pki.Name // as in [Identity]
	encrypted bool     // by TLS
}

// originOf finds out where a call comes from. A certificate or a voucher comes before the kernel of this host.
func (g *Gate) originOf(ctx context.Context) (origin, error) {
	if name, ok := pki.Caller(ctx); ok {
		o := origin{proof: ByCertificate, user: name.User}
		switch name.Role {
		case pki.Master:
			o.role = Master
		case pki.Worker:
			o.role = Worker
		case pki.Mount, pki.Admin:
			o.host, o.admin = true, name.Role == pki.Admin
		}
		return o, nil
	}
	conn := pki.PeerOf(ctx)
	if v := conn.Voucher; v.User != "" {
		if err := checkName(v.User); err != nil {
			return origin{}, refuse("the user that %s vouches for: %v", v.Host, err)
		}
		return origin{proof: ByKernel, user: v.User, uid: g.uidOf(v.User), voucher: v.Host}, nil
	}
	o, err := g.socketOrigin(ctx)
	o.encrypted = conn.Encrypted
	return o, err
}

// socketOrigin is the origin of a call whose connection proves nothing by itself.
func (g *Gate) socketOrigin(ctx context.Context) (origin, error) {
	p, ok := peer.FromContext(ctx)
	if !ok || p.Addr == nil {
		return origin{}, nil
	}
	remote, isTCP := p.Addr.(*net.TCPAddr)
	local, _ := p.LocalAddr.(*net.TCPAddr)
	conn, isUnix := pki.PeerOf(ctx).Conn.(*net.UnixConn)
	switch {
	case g.options.NoKernel:
	case isTCP:
		return remembered(&g.origins, remote, func() (origin, error) { return tcpOrigin(bare(local), bare(remote)) })
	case isUnix:
		return remembered(&g.origins, conn, func() (origin, error) { return kernelOrigin(wire.Peer(conn)) })
	}
	if isTCP {
		return origin{from: bare(remote).Addr()}, nil
	}
	from, _ := netip.ParseAddr(p.Addr.String()) // a host of [wire.Memory]
	return origin{from: from}, nil
}

// remembered calls find once for a connection. key is an object that only this connection has, and the answer goes with it.
func remembered[T any](origins *sync.Map, key *T, find func() (origin, error)) (origin, error) {
	k := weak.Make(key)
	if o, ok := origins.Load(k); ok {
		return o.(origin), nil
	}
	o, err := find()
	if err != nil {
		return o, err
	}
	if _, raced := origins.LoadOrStore(k, o); !raced {
		runtime.AddCleanup(key, func(k weak.Pointer[T]) { origins.Delete(k) }, k)
	}
	return o, nil
}

func bare(a *net.TCPAddr) netip.AddrPort {
	both := a.AddrPort()
	return netip.AddrPortFrom(both.Addr().Unmap().WithZone(""), both.Port())
}

func tcpOrigin(local, remote netip.AddrPort) (origin, error) {
	uid, err := socketOwner(local, remote)
	if err == errElsewhere {
		return origin{from: remote.Addr()}, nil
	}
	return kernelOrigin(uid, err)
}

func kernelOrigin(uid uint32, err error) (origin, error) {
	switch {
	case errors.Is(err, errOwnerless):
		return origin{}, refuse("%v; if connections are redirected to this server, set goosefs.security.authentication.kernel.enabled=false on it", err)
	case err != nil:
		return origin{}, status.Errorf(codes.Unavailable, "cannot ask the kernel who calls: %v", err)
	case int(uid) == os.Geteuid():
		return origin{proof: ByKernel, user: ProcessUser(), uid: uid, own: true}, nil
	}
	o := origin{proof: ByKernel, user: strconv.FormatUint(uint64(uid), 10), uid: uid, own: uid == 0}
	if name, err := accounts.UserName(o.user); err == nil {
		o.user = name
	}
	return o, nil
}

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
	"time"
	"weak"

	"goosefs/internal/host"
	"goosefs/internal/pki"
	"goosefs/internal/wire"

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
	own   bool // a kernel names root or the servers' user, who can read all that the server has

	voucher pki.Name // as in [Identity]

	// Of an unverified caller:
	from     netip.Addr // invalid if the network has no such addresses
	named    bool       // a master admits its network
	believed bool       // it is in this process, or the cluster is one of release 0.7 that has not closed yet
	doubt    error      // why its host could not be asked
}

// Owner is who has the other end of a connection, by the word of the caller's host. The zero value is a stranger.
type Owner struct {
	User string
	Own  bool     // the user can read the host's key
	Host pki.Name // that has answered

	Named bool // a master admits the caller's network
	Open  bool // the cluster is one of release 0.7 that has not closed yet
}

// originOf finds out where a call comes from: by a certificate, a voucher, the kernel of this host, or, if ask is set, the caller's host.
func (g *Gate) originOf(ctx context.Context, ask bool) (origin, error) {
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
		return g.vouchedOrigin(v.Host, v.User)
	}
	p, ok := peer.FromContext(ctx)
	if !ok || p.Addr == nil {
		return origin{}, nil
	}
	if socket, is := conn.Conn.(*net.UnixConn); is {
		return connectionOf(&g.connections, socket).local(func() (origin, error) { return kernelOrigin(wire.Peer(socket)) })
	}
	remote, isTCP := p.Addr.(*net.TCPAddr)
	if !isTCP { // a host of [wire.Memory] is this process, unless it has the address of another host or the cluster has certificates
		from, _ := netip.ParseAddr(p.Addr.String())
		return origin{from: from, believed: (!from.IsValid() || from.IsLoopback()) && g.options.Remote == nil}, nil
	}
	c := connectionOf(&g.connections, remote)
	local, _ := p.LocalAddr.(*net.TCPAddr)
	o, err := c.local(func() (origin, error) { return g.options.tcpOrigin(bare(local), bare(remote)) })
	if err != nil || o.proof != Unverified || !ask || g.options.Remote == nil {
		return o, err
	}
	owner, doubt := c.remote(func() (Owner, error) { return g.options.Remote(context.WithoutCancel(ctx), conn.Conn) })
	switch {
	case owner.User == "" || g.options.NoKernel:
		return origin{from: o.from, named: owner.Named, believed: owner.Open, doubt: doubt}, nil
	case !owner.Own:
		return g.vouchedOrigin(owner.Host, owner.User)
	case owner.Host.Role == pki.Master:
		return origin{proof: ByKernel, user: owner.User, own: true}, nil
	}
	return origin{proof: ByCertificate, user: owner.Host.User, host: true}, nil
}

func (g *Gate) vouchedOrigin(host pki.Name, user string) (origin, error) {
	if err := checkName(user); err != nil {
		return origin{}, refuse("the user that %s vouches for: %v", host, err)
	}
	return origin{proof: ByKernel, user: user, uid: g.uidOf(user), voucher: host}, nil
}

// How long an answer that names no user counts for a connection.
const (
	askAgainAfter = time.Second      // if it is about to change, or there was none
	strangerFor   = 10 * time.Second // its host may join, or a master may not know that host yet
)

// connection is what has been found out about one connection. The lock is held meanwhile, so its calls ask once.
type connection struct {
	mu     sync.Mutex
	origin *origin // by this host's kernel; nil: not asked yet

	owner Owner
	doubt error
	asked time.Time
}

// connectionOf is the record for a connection. key is an object that only this connection has, and the record goes with it.
func connectionOf[T any](all *sync.Map, key *T) *connection {
	k := weak.Make(key)
	c, known := all.Load(k)
	if !known {
		if c, known = all.LoadOrStore(k, &connection{}); !known {
			runtime.AddCleanup(key, func(k weak.Pointer[T]) { all.Delete(k) }, k)
		}
	}
	return c.(*connection)
}

func (c *connection) local(find func() (origin, error)) (origin, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.origin == nil {
		o, err := find()
		if err != nil {
			return o, err
		}
		c.origin = &o
	}
	return *c.origin, nil
}

// remote asks until a user is named. While asking fails, the last answer stays.
func (c *connection) remote(ask func() (Owner, error)) (Owner, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	valid := strangerFor
	if c.owner.Open || c.doubt != nil && !c.owner.Named {
		valid = askAgainAfter
	}
	if c.owner.User == "" && time.Since(c.asked) >= valid {
		var owner Owner
		if owner, c.doubt = ask(); c.doubt == nil {
			c.owner = owner
		}
		c.asked = time.Now()
	}
	return c.owner, c.doubt
}

func bare(a *net.TCPAddr) netip.AddrPort {
	both := a.AddrPort()
	return netip.AddrPortFrom(both.Addr().Unmap().WithZone(""), both.Port())
}

// Ends returns the two addresses of a TCP connection, in the form that [Options.LocalOwner] takes.
func Ends(conn net.Conn) (local, remote netip.AddrPort) {
	here, _ := conn.LocalAddr().(*net.TCPAddr)
	there, _ := conn.RemoteAddr().(*net.TCPAddr)
	return bare(here), bare(there)
}

// LocalOwner says which user of this host has the remote end of a connection. It is zero if that end is elsewhere.
func (o Options) LocalOwner(local, remote netip.AddrPort) (Owner, error) {
	from, err := o.tcpOrigin(local, remote)
	return Owner{User: from.user, Own: from.own}, err
}

func (o Options) tcpOrigin(local, remote netip.AddrPort) (origin, error) {
	if o.NoKernel {
		return origin{from: remote.Addr()}, nil
	}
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
	if name, err := host.UserName(o.user); err == nil {
		o.user = name
	}
	return o, nil
}

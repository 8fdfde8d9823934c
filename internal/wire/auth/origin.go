package auth

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"weak"

	"goosefs/internal/host"
	"goosefs/internal/pki"
	"goosefs/internal/wire"

	"golang.org/x/sys/unix"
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
	if !isTCP { // a host of an in-memory network is this process, unless it has the address of another host or the cluster has certificates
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

var (
	errElsewhere = errors.New("the other end is not a socket of this host")
	errOwnerless = errors.New("no process of this host has the other end of the connection")
)

// socket is one end of a TCP connection, as the kernel lists it.
type socket struct {
	uid   uint32
	inode uint64 // 0: it is closed, and uid means nothing
}

// SocketOwner is the user of this host that has the other end of a TCP connection. It fails if there is none.
func SocketOwner(local, remote *net.TCPAddr) (uid uint32, err error) {
	return socketOwner(bare(local), bare(remote))
}

// socketOwner is the user that has the other end of a TCP connection, if that is in this network namespace. It fails with
// errElsewhere if not, or if this kernel does not tell. After any other error the caller must not be taken for a remote one.
func socketOwner(local, remote netip.AddrPort) (uid uint32, err error) {
	loopback := local.Addr().IsLoopback() || remote.Addr().IsLoopback()
	s, found, err := askSocket(remote, local)
	if !found && (loopback || mayBeOwn(remote.Addr())) { // the table also has sockets that are bound to a device
		asked := err == nil
		if s, found, err = listedSocket(remote, local); unsupported(err) && !asked {
			return 0, errElsewhere
		} else if err != nil && !unsupported(err) {
			return 0, err
		}
	}
	switch {
	case found && s.inode != 0:
		return s.uid, nil
	case found || loopback:
		return 0, errOwnerless
	}
	return 0, errElsewhere
}

func unsupported(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission)
}

// mayBeOwn is false for an address that no interface of this host has.
func mayBeOwn(addr netip.Addr) bool {
	own, err := net.InterfaceAddrs()
	return err != nil || slices.ContainsFunc(own, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(addr.AsSlice())
	})
}

// diagID, diagRequest and diagReply are inet_diag_sockid, inet_diag_req_v2 and inet_diag_msg of sock_diag(7).
type diagID struct {
	Port, PeerPort [2]byte
	Addr, PeerAddr [16]byte
	Interface      uint32
	Cookie         [2]uint32
}

type diagRequest struct {
	Header                 unix.NlMsghdr
	Family, Protocol, _, _ uint8
	States                 uint32
	ID                     diagID
}

type diagReply struct {
	Header              unix.NlMsghdr
	Family, State, _, _ uint8
	ID                  diagID
	_, _, _, UID, Inode uint32
}

// askSocket asks the kernel for the socket that is bound to at and connected to peer.
func askSocket(at, peer netip.AddrPort) (s socket, found bool, err error) {
	req := diagRequest{Family: unix.AF_INET6, Protocol: unix.IPPROTO_TCP, States: ^uint32(0), ID: diagID{Cookie: [2]uint32{^uint32(0), ^uint32(0)}}}
	req.Header = unix.NlMsghdr{Len: uint32(binary.Size(req)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	if at.Addr().Is4() {
		req.Family = unix.AF_INET // this also finds sockets of IPv6 with mapped addresses, as Java's
	}
	binary.BigEndian.PutUint16(req.ID.Port[:], at.Port())
	binary.BigEndian.PutUint16(req.ID.PeerPort[:], peer.Port())
	copy(req.ID.Addr[:], at.Addr().AsSlice())
	copy(req.ID.PeerAddr[:], peer.Addr().AsSlice())
	b, err := binary.Append(nil, binary.NativeEndian, req)
	if err != nil {
		return s, false, err
	}
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return s, false, err
	}
	defer unix.Close(fd)
	if err := unix.Sendto(fd, b, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return s, false, err
	}
	b = make([]byte, 1024)
	n, from, err := unix.Recvfrom(fd, b, 0) // the kernel has answered by the time that Sendto returns
	if err != nil {
		return s, false, err
	}
	var reply diagReply
	_, err = binary.Decode(b[:n], binary.NativeEndian, &reply)
	sender, _ := from.(*unix.SockaddrNetlink)
	// Without such a connection the kernel answers with an error, or with a socket that listens at the address.
	found = err == nil && sender != nil && sender.Pid == 0 && reply.Header.Type == unix.SOCK_DIAG_BY_FAMILY && reply.ID.PeerPort == req.ID.PeerPort
	return socket{reply.UID, uint64(reply.Inode)}, found, nil
}

// listedSocket looks for the same in the tables of /proc, which takes longer.
func listedSocket(at, peer netip.AddrPort) (s socket, found bool, err error) {
	for _, table := range []string{"tcp", "tcp6"} {
		f, err := os.Open("/proc/self/net/" + table)
		if table == "tcp6" && unsupported(err) {
			break
		}
		if err != nil {
			return s, false, err
		}
		s, found, err = findSocket(f, at, peer)
		f.Close()
		if found || err != nil {
			return s, found, err
		}
	}
	return s, false, nil
}

func findSocket(table io.Reader, at, peer netip.AddrPort) (s socket, found bool, err error) {
	lines := bufio.NewScanner(table)
	for lines.Scan() {
		f := strings.Fields(lines.Text())
		if len(f) < 10 || listedAddress(f[1]) != at || listedAddress(f[2]) != peer {
			continue
		}
		if _, err := fmt.Sscan(f[7]+" "+f[9], &s.uid, &s.inode); err != nil {
			return s, false, fmt.Errorf("table of sockets: %q: %w", lines.Text(), err)
		}
		return s, true, nil
	}
	return s, false, lines.Err()
}

// listedAddress reads ADDRESS:PORT in hexadecimal. The address consists of words of 32 bits in the order of this processor.
func listedAddress(text string) netip.AddrPort {
	words, portText, _ := strings.Cut(text, ":")
	var b []byte
	for ; len(words) >= 8; words = words[8:] {
		word, _ := strconv.ParseUint(words[:8], 16, 32)
		b = binary.NativeEndian.AppendUint32(b, uint32(word))
	}
	addr, _ := netip.AddrFromSlice(b)
	port, _ := strconv.ParseUint(portText, 16, 16)
	return netip.AddrPortFrom(addr.Unmap(), uint16(port))
}

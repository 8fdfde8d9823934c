package hosts

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"

	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/test/calls"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
)

const (
	strangeHost = "h1"
	namedHost   = "m4" // is in --unverified-networks
	otherUser   = 4322
)

// rank says what a caller may do. None has the permission for what the requests name. At web ports all get the same: see [webRoutes].
type rank int

const (
	stranger    rank = iota // ask whether a master leads
	sessionless             // and list the workers
	guest                   // and use files
	user                    // and what needs a verified name
)

func (r rank) admits(who calls.Who) bool {
	return slices.Contains([]calls.Who{calls.Public, calls.Anybody, calls.Users, calls.Verified}[:r+1], who)
}

// caller is a program of a user on a host.
type caller struct {
	name string
	may  rank
	host string
	uid  int

	// claim is the user of its session. Without one it shows the id of a lost session, and names root in the call that begins a session.
	// Strangers have none, or their other calls would never be sent.
	claim string

	tls     bool
	voucher []tls.Certificate
}

func callersOfCluster(leader, follower string) []caller {
	strange := caller{name: "a stranger", may: stranger, host: strangeHost}
	named := caller{name: "root of a named network", may: guest, host: namedHost, claim: "root"}
	neighbor := caller{name: "a user of the leader's host as alice", may: user, host: leader, uid: otherUser, claim: "alice"}
	return []caller{
		strange, strange.withTLS(), named, named.withTLS(), neighbor.withTLS(),
		{name: "a named network with a lost session", may: sessionless, host: namedHost},
		{name: "a user of the leader's host as root", may: user, host: leader, uid: otherUser, claim: "root"},
		{name: "a user of a follower's host as root", may: user, host: follower, uid: otherUser, claim: "root"},
		{name: "a user of a follower's host as alice", may: user, host: follower, uid: otherUser, claim: "alice"},
	}
}

// withTLS is the same caller with TLS, and no certificate.
func (c caller) withTLS() caller {
	c.name, c.tls = c.name+", with TLS", true
	return c
}

// dial connects on the caller's host, as its user. A path is one of that host.
func (c caller) dial(s *sweep, network, addr string) (conn net.Conn, err error) {
	root, err := os.Open(fmt.Sprintf("/proc/%d/root", s.inits[c.host]))
	if err != nil {
		return nil, err
	}
	defer root.Close()
	err = c.become(s, func() error {
		if addr[0] == '/' {
			fd, err := unix.Openat2(int(root.Fd()), addr, &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT})
			if err != nil {
				return err
			}
			defer unix.Close(fd)
			addr = fmt.Sprint("/proc/thread-self/fd/", fd)
		}
		conn, err = net.Dial(network, addr) // for a numeric address it stays on this thread
		return err
	})
	return conn, err
}

// become calls do on a thread that has the caller's network and user. The thread must come back: its end would kill the hosts that it has started.
func (c caller) become(s *sweep, do func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	here, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer here.Close()
	there, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", s.inits[c.host]))
	if err != nil {
		return err
	}
	defer there.Close()
	setUser := func(uid int) error { // package unix would set it for all threads
		if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, ^uintptr(0), uintptr(uid), ^uintptr(0)); errno != 0 {
			return errno
		}
		return nil
	}
	defer func() {
		if err := errors.Join(setUser(0), unix.Setns(int(here.Fd()), unix.CLONE_NEWNET)); err != nil {
			panic(err)
		}
	}()
	if err := errors.Join(unix.Setns(int(there.Fd()), unix.CLONE_NEWNET), setUser(c.uid)); err != nil {
		panic(err) // it would pass for a refusal
	}
	return do()
}

// callersNetwork is TCP for one caller.
type callersNetwork struct {
	wire.Network
	caller
	sweep *sweep
}

func (n callersNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := n.dial(n.sweep, "tcp", addr)
	if err != nil || !n.tls {
		return conn, err
	}
	secured := tls.Client(conn, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}, Certificates: n.voucher})
	if err := secured.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return secured, nil
}

func (c caller) dialRPC(s *sweep, addr string) (*grpc.ClientConn, error) {
	var login auth.Login
	if c.claim != "" {
		login = auth.Login{Scheme: auth.SIMPLE, User: c.claim}
	}
	return login.Dial(callersNetwork{caller: c, sweep: s}, addr)
}

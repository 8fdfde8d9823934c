package auth

import (
	"net"
	"os"

	"goosefs/internal/wire"
)

// FORMERLY Package owneronly keeps a cluster to the user who runs it, and root: its ports, and its folder.
//
// The kernel says whose socket the other end of a connection is. A listener of [Network] hands on the connections of these two users as they
// are, so a server needs no check of its own, and has no call or route that could lack one. All other connections get a refusal.

// OwnerOnlyProperty is the name of the setting that asks for all this.
const OwnerOnlyProperty = "goosefs.security.owner.only"

// OwnerAdmits says whether a user is root or the one who runs this process.
func OwnerAdmits(uid uint32) bool { return uid == 0 || int(uid) == os.Geteuid() }

// OwnerNetwork is a network of TCP whose listeners admit only the users of [OwnerAdmits].
func OwnerNetwork(tcp wire.Network) wire.Network { return network{tcp, SocketOwner} }

type network struct {
	wire.Network
	owner func(local, remote *net.TCPAddr) (uid uint32, err error)
}

// Listen implements [wire.Network].
func (n network) Listen(addr string) (net.Listener, error) {
	l, err := n.Network.Listen(addr)
	if err != nil {
		return nil, err
	}
	return &listener{l, n, newRefuser(l.Addr())}, nil
}

type listener struct {
	net.Listener
	network network
	refuser *refuser
}

func (l *listener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if uid, err := l.network.owner(conn.LocalAddr().(*net.TCPAddr), conn.RemoteAddr().(*net.TCPAddr)); err == nil && OwnerAdmits(uid) {
			return conn, nil
		}
		l.refuser.take(conn)
	}
}

func (l *listener) Close() error {
	defer l.refuser.stop()
	return l.Listener.Close()
}

package wire

import (
	"crypto/x509"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/pki"
)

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

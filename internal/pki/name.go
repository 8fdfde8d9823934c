package pki

import (
	"cmp"
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"strings"
	"unicode"
	"unicode/utf8"

	"google.golang.org/grpc/peer"
)

// Role is what the holder of a certificate may act as.
type Role string

// The roles.
const (
	Master Role = "master"
	Worker Role = "worker"
	Mount  Role = "mount"  // a host that only mounts: it uses the files of all its users, and does not administer
	Admin  Role = "admin"  // such a host that also administers
	Client Role = "client" // a user's commands and mounts
)

// ParseRole reads the name of a role.
func ParseRole(name string) (Role, error) {
	switch r := Role(name); r {
	case Master, Worker, Mount, Admin, Client:
		return r, nil
	}
	return "", fmt.Errorf("role %q: want master, worker, mount, admin or client", name)
}

// Includes says whether the holder of r may act as other. A host has one certificate, so a master's serves the worker beside it, and
// a worker's the mount.
func (r Role) Includes(other Role) bool {
	switch r {
	case Master:
		return other != ""
	case Worker, Admin:
		return other == r || other == Mount || other == Client
	case Mount, Client:
		return other == r || other == Client
	}
	return false
}

// hostRoles are the roles whose names are those of hosts.
func hostRoles() []Role { return []Role{Master, Worker, Mount, Admin} }

// Name is whom a certificate was issued to.
type Name struct {
	Role Role
	User string // unless the role is [Client]: the name of its host, by default
}

// String is ROLE/USER.
func (n Name) String() string { return string(n.Role) + "/" + n.User }

// Stored is the name as certificates, lists of revocations and calls have it. Those know only the roles master, worker and client. So
// mount/HOST is stored as client/mount:HOST, and admin/HOST likewise.
func (n Name) Stored() (role, user string) {
	if n.Role == Mount || n.Role == Admin {
		return string(Client), string(n.Role) + ":" + n.User
	}
	return string(n.Role), n.User
}

// StoredName is the inverse of [Name.Stored]. It does not check the name.
func StoredName(role, user string) Name {
	if prefix, host, ok := strings.Cut(user, ":"); ok && Role(role) == Client && (Role(prefix) == Mount || Role(prefix) == Admin) {
		return Name{Role(prefix), host}
	}
	return Name{Role(role), user}
}

const (
	rolePrefix = "goosefs:" // of the organization that names the role
	maxUser    = 253        // bytes: the longest name of a host
)

// Check refuses a name that no certificate may have.
func (n Name) Check() error {
	if _, err := ParseRole(string(n.Role)); err != nil {
		return err
	}
	odd := func(r rune) bool { return r == '/' || unicode.IsSpace(r) || !unicode.IsPrint(r) }
	role, user := n.Stored()
	if n.User == "" || len(user) > maxUser || !utf8.ValidString(n.User) || strings.ContainsFunc(n.User, odd) {
		return fmt.Errorf("user %q: want 1 to %d printable characters without spaces and slashes", n.User, maxUser-len(user)+len(n.User))
	}
	if host := StoredName(role, user); host != n {
		return fmt.Errorf("user %q: that is the name of a host: use the role %s and the name %s", n.User, host.Role, host.User)
	}
	return nil
}

func (n Name) subject() pkix.Name {
	role, user := n.Stored()
	return pkix.Name{Organization: []string{rolePrefix + role}, CommonName: user}
}

// NameOf is the name in a certificate. It does not verify the certificate.
func NameOf(c *x509.Certificate) (Name, error) {
	var roles []string
	for _, o := range c.Subject.Organization {
		if role, ok := strings.CutPrefix(o, rolePrefix); ok {
			roles = append(roles, role)
		}
	}
	if len(roles) != 1 {
		return Name{}, fmt.Errorf("the certificate of %q must name one role: give its subject the organization goosefs:master, goosefs:worker or goosefs:client", c.Subject)
	}
	n := StoredName(roles[0], c.Subject.CommonName)
	if err := n.Check(); err != nil {
		return Name{}, fmt.Errorf("the certificate of %q: %w", c.Subject, err)
	}
	return n, nil
}

// Peer is what a server knows of a connection. It is the AuthInfo of each call's [peer.Peer] on the servers of package wire.
type Peer struct {
	Name        Name              // in its verified certificate; zero if it showed none
	Certificate *x509.Certificate // that one
	Voucher     Voucher           // that it showed in place of a certificate; zero if none
	Encrypted   bool              // by TLS, for as long as it lasts
	Conn        net.Conn          // as the network accepted it, below TLS: to ask the kernel about, never to read or write
}

// Revocable is the certificate whose revocation ends the connection: the caller's, or that of the host that vouches. It may be nil.
func (p Peer) Revocable() *x509.Certificate { return cmp.Or(p.Certificate, p.Voucher.Certificate) }

// AuthType implements gRPC's credentials.AuthInfo.
func (Peer) AuthType() string { return "goosefs" }

// PeerOf is the connection of a call that is served; zero if the context is of none.
func PeerOf(ctx context.Context) Peer {
	if p, ok := peer.FromContext(ctx); ok {
		known, _ := p.AuthInfo.(Peer)
		return known
	}
	return Peer{}
}

// Caller is the verified name of who makes a call. ok is false if he showed no certificate. One that is expired, revoked or of another
// authority gets no connection, and so makes no call.
func Caller(ctx context.Context) (name Name, ok bool) {
	name = PeerOf(ctx).Name
	return name, name != Name{}
}

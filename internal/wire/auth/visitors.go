package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"maps"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/wire"
)

// A [Desk] knows who looks at the console of one master.
//
// A command asks the master for a link, which has a ticket. The browser exchanges the ticket for a session, once, and from then on has
// the rights of whoever ran the command. Tickets and sessions are in the memory of that master alone, so they need no leader.
//
// Only a master that serves nobody but its owner takes the kernel's word for a browser. Any other may be behind a proxy or a forwarded port, whose
// user all visitors would be.

const (
	// LinkLife is how long a link can be opened.
	LinkLife = 2 * time.Minute
	// SessionLife is how long a login lasts.
	SessionLife = 8 * time.Hour

	mostOfUser = 32   // tickets and sessions; a further one replaces the one that ends first
	mostOfAll  = 4096 // beyond which no link is given
)

// The reasons why a browser does not get in.
var (
	ErrNoLogin = errors.New("the console needs a login")
	ErrBadLink = errors.New("the link has expired, was used before, or is for another master")
)

// Visitor is who looks at the console.
type Visitor struct {
	Identity
	LoggedIn bool
	SeesAll  bool // no permission hides a name from this visitor
}

// VisitorConn is the connection of a browser.
type VisitorConn struct{ Local, Remote *net.TCPAddr }

// Desk gives links, and admits browsers.
type Desk struct {
	rules DeskRules
	tls   *wire.TLS // nil: there are no certificates

	mu struct {
		sync.Mutex
		url    string
		grants map[[sha256.Size]byte]grant // by the hash of the ticket or session, so that a lookup's time tells nothing
	}
}

// grant is a ticket or a session.
type grant struct {
	id          Identity
	certificate *x509.Certificate // that proved id; nil: none did
	until       time.Time
	browser     *visitorPlace // nil: it is a ticket
}

// visitorPlace is where a browser runs. Browsers send a cookie to every port of a host, so a session is of no use from another place.
type visitorPlace struct {
	addr netip.Addr
	here bool   // on this host
	uid  uint32 // of its user, if it is
}

func (c VisitorConn) place() visitorPlace {
	uid, err := SocketOwner(c.Local, c.Remote)
	return visitorPlace{c.Remote.AddrPort().Addr().Unmap(), err == nil, uid}
}

// DeskRules say who sees what.
type DeskRules struct {
	Superusers  Superusers
	Permissions func() bool // whether owner, group and mode are obeyed now
	OwnerOnly   bool        // the master serves only its own user and root, who then need no login
}

// NewDesk makes the desk of a master.
func NewDesk(rules DeskRules, network wire.Network) *Desk {
	d := &Desk{rules: rules}
	d.tls, _ = network.(*wire.TLS)
	d.mu.grants = make(map[[sha256.Size]byte]grant)
	return d
}

// Open says that the console is served at a URL, which ends in a slash. Before that there are no links: another process may have the port.
func (d *Desk) Open(url string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.url = url
}

// URL is that of the console; empty if it is not served.
func (d *Desk) URL() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.url
}

// loginRefusal is why there is no link.
type loginRefusal struct {
	text  string
	errno syscall.Errno
}

func (r loginRefusal) Error() string { return r.text }
func (r loginRefusal) Unwrap() error { return r.errno }

// Link gives a caller a link. The ticket is its fragment, which browsers send to no server or proxy by themselves.
func (d *Desk) Link(id Identity, certificate *x509.Certificate) (string, error) {
	if id.Limited && !id.Verified() { // the link would work outside the networks of unverified callers
		return "", loginRefusal{"Permission denied: only a verified user gets a login to the console: run this on a host of the cluster", syscall.EPERM}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.url == "" {
		return "", loginRefusal{"this master serves no console: goosefs.web.ui.enabled is false, or its goosefs.master.web.port is 0 or was in use", syscall.ENOENT}
	}
	if d.makeRoomLocked(id.User); len(d.mu.grants) >= mostOfAll {
		return "", loginRefusal{"this master has too many logins to its console: ask another master, or wait until some have ended", syscall.EBUSY}
	}
	return d.mu.url + "login#" + d.addLocked(grant{id: id, certificate: certificate, until: time.Now().Add(LinkLife)}), nil
}

func (d *Desk) makeRoomLocked(user string) {
	now := time.Now()
	maps.DeleteFunc(d.mu.grants, func(_ [sha256.Size]byte, g grant) bool { return !now.Before(g.until) })
	var first [sha256.Size]byte
	count := 0
	for key, g := range d.mu.grants {
		if g.id.User != user {
			continue
		}
		if count++; count == 1 || g.until.Before(d.mu.grants[first].until) {
			first = key
		}
	}
	if count >= mostOfUser {
		delete(d.mu.grants, first)
	}
}

func (d *Desk) addLocked(g grant) (secret string) {
	secret = rand.Text()
	d.mu.grants[keyOf(secret)] = g
	return secret
}

func keyOf(secret string) [sha256.Size]byte { return sha256.Sum256([]byte(secret)) }

// Login exchanges a ticket for a session.
func (d *Desk) Login(ticket string, conn VisitorConn) (session string, err error) {
	from := conn.place()
	d.mu.Lock()
	defer d.mu.Unlock()
	g, found := d.mu.grants[keyOf(ticket)]
	if !found || g.browser != nil || !d.valid(g) {
		return "", ErrBadLink
	}
	delete(d.mu.grants, keyOf(ticket))
	g.until, g.browser = time.Now().Add(SessionLife), &from
	return d.addLocked(g), nil
}

// Logout ends a session.
func (d *Desk) Logout(session string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.mu.grants, keyOf(session))
}

// Admit says who makes a request: the user of the session, which may be empty.
func (d *Desk) Admit(session string, conn VisitorConn) (v Visitor, err error) {
	from := conn.place()
	d.mu.Lock()
	g, found := d.mu.grants[keyOf(session)]
	d.mu.Unlock()
	switch owner := d.rules.Superusers.User; {
	case found && g.browser != nil && *g.browser == from && d.valid(g):
		v.Identity, v.LoggedIn = g.id, true
	case d.rules.OwnerOnly && from.here && OwnerAdmits(from.uid):
		v.Identity = Identity{User: owner, Proof: ByKernel, Peer: owner, UID: from.uid}
	default:
		return v, ErrNoLogin
	}
	v.SeesAll = d.rules.Superusers.Include(v.Identity) || !d.rules.Permissions() && !v.Limited
	return v, nil
}

// valid says whether a grant has not expired, and its certificate is still good.
func (d *Desk) valid(g grant) bool {
	now := time.Now()
	if g.certificate != nil && (now.After(g.certificate.NotAfter) || d.tls != nil && d.tls.Folder.Load().Revoked.Has(g.certificate)) {
		return false
	}
	return now.Before(g.until)
}

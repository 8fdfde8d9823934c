// Package visitors knows who looks at the console of one master.
//
// A command asks the master for a link, which has a ticket. The browser exchanges the ticket for a session, once, and from then on has
// the rights of whoever ran the command. Tickets and sessions are in the memory of that master alone, so they need no leader.
package visitors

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

	"goosefs/wire"
	"goosefs/wire/auth"
)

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
	ErrNoLogin = errors.New("this cluster checks access, so its console needs a login")
	ErrBadLink = errors.New("the link has expired, was used before, or is for another master")
)

// Visitor is who looks at the console.
type Visitor struct {
	auth.Identity
	LoggedIn bool
	SeesAll  bool // no permission hides a name from this visitor
}

// Conn is the connection of a browser.
type Conn struct{ Local, Remote *net.TCPAddr }

// Desk gives links, and admits browsers.
type Desk struct {
	gate        auth.Options
	permissions func() bool
	closed      bool      // to browsers without a login
	tls         *wire.TLS // nil: there are no certificates

	mu struct {
		sync.Mutex
		url    string
		grants map[[sha256.Size]byte]grant // by the hash of the ticket or session, so that a lookup's time tells nothing
	}
}

// grant is a ticket or a session.
type grant struct {
	id          auth.Identity
	certificate *x509.Certificate // that proved id; nil: none did
	until       time.Time
	browser     *place // nil: it is a ticket
}

// place is where a browser runs. Browsers send a cookie to every port of a host, so a session is of no use from another place.
type place struct {
	addr netip.Addr
	user string // as the kernel names it, on this host
}

// Rules say what a master checks beyond its gate.
type Rules struct {
	Permissions func() bool // whether owner, group and mode are obeyed now
	Login       bool        // the console needs a login even if the master checks no access
}

// NewDesk makes the desk of a master with these options of its gate.
func NewDesk(gate auth.Options, rules Rules, network wire.Network) *Desk {
	d := &Desk{gate: gate, permissions: rules.Permissions, closed: rules.Login || gate.Remote != nil}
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

// refusal is why there is no link.
type refusal struct {
	text  string
	errno syscall.Errno
}

func (r refusal) Error() string { return r.text }
func (r refusal) Unwrap() error { return r.errno }

// Link gives a caller a link. The ticket is its fragment, which browsers send to no server or proxy by themselves.
func (d *Desk) Link(id auth.Identity, certificate *x509.Certificate) (string, error) {
	if id.Limited && !id.Verified() { // the link would work outside the networks of unverified callers
		return "", refusal{"Permission denied: a login to the console needs a certificate of the cluster, or a user of the master's host", syscall.EPERM}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.url == "" {
		return "", refusal{"this master serves no console: goosefs.web.ui.enabled is false, or its goosefs.master.web.port is 0 or was in use", syscall.ENOENT}
	}
	if d.makeRoomLocked(id.User); len(d.mu.grants) >= mostOfAll {
		return "", refusal{"this master has too many logins to its console: ask another master, or wait until some have ended", syscall.EBUSY}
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
func (d *Desk) Login(ticket string, conn Conn) (session string, err error) {
	_, from, err := d.anonymous(conn)
	if err != nil {
		return "", err
	}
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

// Admit says who makes a request: the user of the session, which may be empty, or else whoever an anonymous call from there would be.
// Where access is checked, nobody gets in without a session.
func (d *Desk) Admit(session string, conn Conn) (Visitor, error) {
	id, from, err := d.anonymous(conn)
	if err != nil {
		return Visitor{}, err
	}
	d.mu.Lock()
	g, found := d.mu.grants[keyOf(session)]
	d.mu.Unlock()
	v := Visitor{Identity: id}
	if v.LoggedIn = found && g.browser != nil && *g.browser == from && d.valid(g); v.LoggedIn {
		v.Identity = g.id
	} else if d.closed || d.permissions() {
		return Visitor{}, ErrNoLogin
	}
	supers := auth.Superusers{User: d.gate.Superuser, Group: d.gate.Supergroup, Groups: d.gate.Groups}
	v.SeesAll = supers.Include(v.Identity) || !d.permissions() && !v.Limited
	return v, nil
}

func (d *Desk) anonymous(conn Conn) (auth.Identity, place, error) {
	id, err := d.gate.Anonymous(conn.Local, conn.Remote)
	return id, place{conn.Remote.AddrPort().Addr().Unmap(), id.Peer}, err
}

// valid says whether a grant has not expired, and its certificate is still good.
func (d *Desk) valid(g grant) bool {
	now := time.Now()
	if g.certificate != nil && (now.After(g.certificate.NotAfter) || d.tls != nil && d.tls.Folder.Load().Revoked.Has(g.certificate)) {
		return false
	}
	return now.Before(g.until)
}

package auth

import (
	"cmp"
	"net"
	"net/netip"
	"slices"

	"goosefs/internal/pki"
)

// claim is what a caller says in its session; zero without one.
type claim struct {
	user string
	as   string // whose rights are wanted; empty: user's own
}

// identify decides who makes a call, or why the caller is refused.
//
// Those who run the cluster, and hosts that mount, may call themselves what they like. Any other verified caller is the user that the proof names.
// An unverified caller is believed, and in a secured cluster it is limited.
func (o Options) identify(from origin, said claim) (Identity, error) {
	id := Identity{Proof: from.proof, Role: from.role, Host: from.host, Admin: from.admin, Peer: from.user, UID: from.uid, Voucher: from.voucher, By: cmp.Or(said.user, from.user)}
	supers := Superusers{User: o.Superuser, Group: o.Supergroup, Groups: o.Groups}
	switch {
	case from.proof == Unverified && !o.Secured:
	case from.proof == Unverified:
		if !slices.ContainsFunc(o.Networks, func(n netip.Prefix) bool { return n.Contains(from.from) }) {
			return Identity{}, noCertificate(from)
		}
		id.Limited = true
	case id.Voucher != pki.Name{} && from.user == root, id.confined() && from.user == o.Superuser:
		return Identity{}, refuse("%s cannot vouch for the user %s: use sudo", id.Voucher, from.user)
	case id.confined():
		id.Limited, id.By = true, from.user
	case !from.own && !from.host && from.role == Client && from.user != root && !supers.Has(from.user):
		id.Limited, id.By = true, from.user
	}
	id.User = cmp.Or(said.as, id.By)
	if err := o.Impersonation.refusal(id.By, id.User, o.Groups.Of); err != nil {
		return Identity{}, refuse("%v", err)
	}
	return supers.Settle(id), nil
}

// noCertificate is the refusal of an unverified caller.
func noCertificate(from origin) error {
	if from.encrypted {
		return refuse("this server requires a certificate, and this user has none: use sudo. A host vouches for its users only while it runs a master, worker or mount with a token")
	}
	return refuse("this server requires a certificate: set goosefs.security.tls.mode=REQUIRED, and see goosefs tls status. Clients that have no TLS need their network in goosefs.security.unverified.networks on masters and workers")
}

// Anonymous is who would make a call over this TCP connection without a session or a certificate.
func (o Options) Anonymous(local, remote *net.TCPAddr) (Identity, error) {
	from, err := origin{from: bare(remote).Addr()}, error(nil)
	if !o.NoKernel {
		if from, err = tcpOrigin(bare(local), bare(remote)); err != nil {
			return Identity{}, err
		}
	}
	return o.identify(from, claim{})
}

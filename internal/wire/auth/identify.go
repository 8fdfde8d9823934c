package auth

import (
	"cmp"
	"net/netip"
	"slices"

	"goosefs/internal/pki"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// claim is what a caller says in its session; zero without one.
type claim struct {
	user string
	as   string // whose rights are wanted; empty: user's own
}

// unknown is what official clients call their user if the variable USER is not set.
const unknown = "unknown"

// identify decides who makes a call, or why the caller is refused.
//
// Those who run the cluster, and hosts that mount, may call themselves what they like. Any other verified caller is the user that the proof names.
// An unverified caller is admitted only from a named network, and is limited.
func (o Options) identify(from origin, said claim) (Identity, error) {
	if said.user == unknown && from.proof != Unverified {
		said.user = ""
	}
	id := Identity{Proof: from.proof, Role: from.role, Host: from.host, Admin: from.admin, Peer: from.user, UID: from.uid, Voucher: from.voucher, By: cmp.Or(said.user, from.user)}
	supers := Superusers{User: o.Superuser, Group: o.Supergroup, Groups: o.Groups}
	switch {
	case from.believed:
	case from.proof == Unverified:
		if !from.named && !o.Admits(from.from) {
			return Identity{}, refuseStranger(from)
		}
		id.Limited = true
	case id.Voucher != pki.Name{} && from.user == root, id.confined() && from.user == o.Superuser:
		return Identity{}, refuse("%s cannot vouch for the user %s: use sudo", id.Voucher, from.user)
	case id.confined():
		id.Limited, id.By = true, from.user
	case !from.own && !from.host && from.role == Client && from.user != root && !supers.Has(from.user):
		id.Limited, id.By = true, from.user
	}
	if said.user == "" && (from.role != Client || from.host) { // the name of a host is no user's
		id.By = cmp.Or(o.Superuser, id.By)
	}
	id.User = cmp.Or(said.as, id.By)
	if err := o.Impersonation.refusal(id.By, id.User, o.Groups.Of); err != nil {
		return Identity{}, refuse("%v", err)
	}
	return supers.Settle(id), nil
}

// Admits reports whether an address is in a named network.
func (o Options) Admits(addr netip.Addr) bool {
	return slices.ContainsFunc(o.Networks, func(n netip.Prefix) bool { return n.Contains(addr) })
}

// refuseStranger is the refusal of an unverified caller. One that may be on a host of the cluster is to try again.
func refuseStranger(from origin) error {
	network := "NETWORK"
	if from.from.IsValid() {
		network = from.from.String()
	}
	remedy := "To admit its host, run goosefs token --valid 1h > token as root on a master, and give that file to goosefs worker, fuse, proxy or join there as --token-file. " +
		"To admit only its clients, without verifying their users, start the masters with --unverified-networks " + network
	if from.doubt != nil {
		return status.Errorf(codes.Unavailable, "cannot verify the caller: no master or worker of its host answers for it (%s). %s", status.Convert(from.doubt).Message(), remedy)
	}
	return refuse("this cluster admits only its own hosts, and the caller shows no certificate. %s", remedy)
}

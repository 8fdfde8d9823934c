package auth

import (
	"testing"

	"google.golang.org/grpc/metadata"
)

func TestCallsForAUser(t *testing.T) {
	o := Options{Superuser: "admin"}
	worker := Identity{User: "svc", By: "svc", Proof: ByCertificate, Role: Worker, Peer: "w1"}
	local := Identity{User: "root", By: "root", Proof: ByKernel, Peer: "root"}
	for name, c := range map[string]struct {
		proxy Identity
		user  string
		want  Identity // zero: refused
	}{
		"a worker's certificate becomes a client's": {worker, "ann", Identity{User: "ann", By: "svc", Proof: ByCertificate, Peer: "w1", Limited: true}},
		"a worker does not become an administrator": {worker, "admin", Identity{User: "admin", By: "svc", Proof: ByCertificate, Role: Worker, Peer: "w1"}},
		"root becomes another user of the host":     {local, "ann", Identity{User: "ann", By: "root", Proof: ByKernel, Peer: "ann", UID: 1001, Limited: true}},
		"where anybody may be anybody":              {Identity{User: "x", By: "x"}, "ann", Identity{User: "ann", By: "x"}},
		"a user":                                    {Identity{User: "bob", Proof: ByCertificate, Limited: true}, "admin", Identity{}},
		"an unverified caller of a secured cluster": {Identity{User: "bob", Limited: true}, "ann", Identity{}},
		"no name": {local, "", Identity{}},
	} {
		got, err := o.actFor(c.proxy, principal{Identity: Identity{User: c.user}}, func(string) uint32 { return 1001 })
		if got != c.want || (err != nil) != (c.want == Identity{}) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
	if g := NewGate(o); g.uidOf("root") != 0 || g.uidOf("no-such-user-here") != noAccount || g.uidOf("0") != noAccount {
		t.Error("an unknown user has the number of a known one")
	}
}

func TestCallsForAVisitor(t *testing.T) {
	visitor := Identity{User: "ann", By: "ann", Proof: ByKernel, Peer: "ann", UID: 1001, Limited: true}
	for caller, want := range map[Identity]Identity{ // zero: refused
		{User: "svc", By: "svc", Proof: ByCertificate, Role: Master}: {User: "ann", By: "svc", Proof: ByKernel, Peer: "ann", UID: 1001, Limited: true},
		{User: "svc", By: "svc"}: {User: "ann", By: "svc", Limited: true},
		{User: "svc", By: "svc", Proof: ByCertificate, Role: Worker}: {},
		{User: "bob", By: "bob", Limited: true}:                      {},
	} {
		if got, err := (Options{Superuser: "admin"}).actFor(caller, principal{visitor, true}, nil); got != want || (err != nil) != (want == Identity{}) {
			t.Errorf("by %+v: %+v, %v", caller, got, err)
		}
	}
}

func TestACallNamesOnePrincipal(t *testing.T) {
	named, identified := principal{Identity: Identity{User: "ann"}}, principal{Identity{User: "bob", Limited: true}, true}
	for _, want := range []principal{named, identified} {
		sent, _ := metadata.FromOutgoingContext(want.mark(t.Context()))
		if got, err := principalOf(metadata.NewIncomingContext(t.Context(), sent)); err != nil || *got != want {
			t.Errorf("%+v arrives as %+v, %v", want, got, err)
		}
	}
	both, _ := metadata.FromOutgoingContext(named.mark(identified.mark(t.Context())))
	for _, sent := range []metadata.MD{both, metadata.Pairs(visitorKey, "{")} {
		if got, err := principalOf(metadata.NewIncomingContext(t.Context(), sent)); err == nil {
			t.Errorf("%v names %+v", sent, got)
		}
	}
}

package auth

import (
	"testing"
	"time"

	"goosefs/internal/pki"
)

func TestWhoAVouchedUserIs(t *testing.T) {
	groups := NewGroups(func(user string) ([]string, error) { return map[string][]string{"boss": {"wheel"}}[user], nil }, time.Minute)
	o := Options{Superuser: "goosefs", Supergroup: "wheel", Groups: groups, Impersonation: Impersonation{"hive": {Users: []string{everybody}}}}
	supers := Superusers{User: o.Superuser, Group: o.Supergroup, Groups: groups}
	for _, c := range []struct {
		host    pki.Role
		user    string
		said    claim
		want    string // empty: refused
		limited bool
	}{
		{pki.Master, "alice", claim{user: "goosefs"}, "alice", true},
		{pki.Worker, "alice", claim{user: "root"}, "alice", true},
		{pki.Mount, "alice", claim{"alice", "bob"}, "", true},
		{pki.Master, "root", claim{}, "", true},
		{pki.Worker, "goosefs", claim{}, "", true},
		{pki.Master, "boss", claim{}, "boss", false},
		{pki.Worker, "boss", claim{user: "goosefs"}, "boss", true},
		{pki.Mount, "hive", claim{"hive", "boss"}, "boss", true},
	} {
		id, err := o.identify(origin{proof: ByKernel, user: c.user, voucher: pki.Name{Role: c.host, User: "h"}}, c.said)
		if id.User != c.want || (err != nil) != (c.want == "") || err == nil && (supers.Settle(id).Limited != c.limited || id.Neighbor() != c.limited) {
			t.Errorf("%+v: %+v, %v", c, id, err)
		}
	}
}

// A host that only mounts, and has joined with release 0.6, must go on serving all its users when permissions are turned on.
func TestRootsCertificateUsesAllFiles(t *testing.T) {
	supers := Superusers{User: "goosefs"}
	for _, c := range []struct {
		id   Identity
		want bool
	}{
		{Identity{Proof: ByCertificate, Peer: root, User: root}, true},
		{Identity{Proof: ByCertificate, Peer: root, User: root, Limited: true}, false}, // at a proxy, with an access key
		{Identity{Proof: ByCertificate, Peer: root, User: "alice"}, false},
		{Identity{User: root}, false},
	} {
		if supers.Include(c.id) != c.want {
			t.Errorf("%+v", c)
		}
	}
}

package auth

import (
	"io"
	"net/netip"
	"strings"
	"testing"
	"time"

	"goosefs/internal/wire/pb"

	"google.golang.org/protobuf/proto"
)

func TestWhoCalls(t *testing.T) {
	closed := Options{
		Superuser: "goosefs", Supergroup: "wheel", Impersonation: Impersonation{"hive": {Users: []string{"*"}}},
		Groups: NewGroups(func(user string) ([]string, error) { return map[string][]string{"admin": {"wheel"}}[user], nil }, time.Minute),
	}
	named := closed
	named.Networks = []netip.Prefix{netip.MustParsePrefix("10.1.0.0/16")}
	inside, outside := origin{from: netip.MustParseAddr("10.1.2.3")}, origin{from: netip.MustParseAddr("10.2.0.1")}
	kernel := func(user string) origin { return origin{proof: ByKernel, user: user, own: user == "owner"} }
	certified := func(r Role, user string) origin { return origin{proof: ByCertificate, role: r, user: user} }
	for _, c := range []struct {
		o    Options
		from origin
		said claim
		want string // the user, and the highest role or "limited"; or a part of the refusal
	}{
		{closed, origin{believed: true}, claim{}, " master"},
		{closed, origin{believed: true}, claim{user: "goosefs"}, "goosefs master"},
		{closed, outside, claim{}, "refused: goosefs token --valid 1h"},
		{closed, origin{doubt: io.EOF}, claim{user: "root"}, "refused: no master or worker of its host answers for it (EOF)"},
		{closed, origin{named: true}, claim{user: "root"}, "nobody limited"},
		{closed, kernel("owner"), claim{user: "alice"}, "alice master"},
		{closed, kernel("owner"), claim{}, "owner master"},
		{closed, kernel("owner"), claim{user: "unknown"}, "owner master"},
		{closed, kernel("admin"), claim{user: "alice"}, "alice master"},
		{closed, kernel("bob"), claim{}, "bob limited"},
		{closed, kernel("bob"), claim{user: "goosefs"}, "bob limited"},
		{closed, kernel("bob"), claim{"hive", "alice"}, `refused: user "bob" may not act for user "alice"`},
		{closed, kernel("hive"), claim{"hive", "alice"}, "alice limited"},
		{closed, kernel("owner"), claim{user: "goosefs"}, "goosefs master"},
		{closed, inside, claim{user: "alice"}, "refused: admits only its own hosts"},
		{named, outside, claim{user: "alice"}, "refused: --unverified-networks 10.2.0.1"},
		{named, origin{}, claim{}, "refused: admits only its own hosts"},
		{named, inside, claim{user: "alice"}, "alice limited"},
		{named, inside, claim{}, "nobody limited"},
		{named, inside, claim{user: "root"}, "nobody limited"},
		{named, inside, claim{user: "goosefs"}, "nobody limited"},
		{named, inside, claim{user: "admin"}, "nobody limited"},
		{named, inside, claim{"hive", "goosefs"}, "nobody limited"},
		{named, certified(Client, "bob"), claim{user: "goosefs"}, "bob limited"},
		{named, certified(Client, "hive"), claim{"hive", "goosefs"}, "goosefs client"},
		{named, certified(Client, "goosefs"), claim{}, "goosefs client"},
		{named, certified(Client, "root"), claim{user: "goosefs"}, "goosefs client"},
		{named, certified(Worker, "w1"), claim{user: "goosefs"}, "goosefs worker"},
		{named, certified(Master, "m1"), claim{}, "goosefs master"},
	} {
		id, err := c.o.identify(c.from, c.said)
		if part, refused := strings.CutPrefix(c.want, "refused: "); refused || err != nil {
			if !refused || err == nil || !strings.Contains(err.Error(), part) {
				t.Errorf("%+v, %+v: %+v, %v; want %s", c.from, c.said, id, err, c.want)
			}
			continue
		}
		rank := "limited"
		for _, r := range []Role{Client, Worker, Master} {
			if !id.Limited && id.ActsAs(r) {
				rank = r.String()
			}
		}
		if got := id.User + " " + rank; got != c.want || id.Limited && (id.ActsAs(Worker) || id.ActsAs(Master)) {
			t.Errorf("%+v, %+v: %s, want %s", c.from, c.said, got, c.want)
		}
	}
}

func TestNetworksAreRead(t *testing.T) {
	got, err := parseNetworks([]string{"10.0.0.0/8", "192.0.2.1", "::ffff:192.0.2.2", "fd00::/8"})
	if err != nil || len(got) != 4 || got[1].String() != "192.0.2.1/32" || got[2].String() != "192.0.2.2/32" {
		t.Errorf("%v, %v", got, err)
	}
	if _, err := parseNetworks([]string{"10.0.0.0/33"}); err == nil || !strings.Contains(err.Error(), "unverified.networks") {
		t.Error(err)
	}
}

func TestCapabilityIsForOneUserFileAndTime(t *testing.T) {
	key, now := NewKey(), time.Now()
	c := key.Grant("alice", 7, now)
	if !key.Grants(c, "alice", 7, now.Add(GrantLife-time.Second)) {
		t.Fatal("refused")
	}
	other := NewKey()
	other.ID = key.ID
	if key.Grants(c, "bob", 7, now) || key.Grants(c, "alice", 8, now) || key.Grants(c, "alice", 7, now.Add(GrantLife)) || other.Grants(c, "alice", 7, now) || key.Grants(nil, "", 0, now) {
		t.Error("it grants more")
	}
	changed := proto.Clone(c).(*pb.Capability)
	for _, b := range [][]byte{changed.Content, changed.Authenticator} {
		for bit := range 8 * len(b) {
			if b[bit/8] ^= 1 << (bit % 8); key.Grants(changed, "alice", 7, now) {
				t.Errorf("bit %d does not count", bit)
			}
			b[bit/8] ^= 1 << (bit % 8)
		}
	}
}

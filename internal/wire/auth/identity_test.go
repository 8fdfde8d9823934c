package auth

import (
	"errors"
	"io"
	"net/netip"
	"os/user"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/wire/pb"
	"goosefs/test/program"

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

func TestImpersonation(t *testing.T) {
	rules := Impersonation{
		"hive":   {Users: []string{"alice", "bob"}},
		"presto": {Groups: []string{"analysts"}},
		"root":   {Users: []string{"*"}},
		"yarn":   {Groups: []string{"*"}},
		"none":   {},
	}
	groups := func(user string) []string {
		if user == "carol" {
			return []string{"carol", "analysts"}
		}
		return nil
	}
	for _, c := range []struct{ by, as, refused string }{
		{"alice", "alice", ""},
		{"hive", "alice", ""},
		{"hive", "carol", "allow neither that user"},
		{"presto", "carol", ""},
		{"presto", "alice", "allow neither that user"},
		{"root", "anybody", ""},
		{"yarn", "anybody", ""},
		{"none", "alice", "allow neither that user"},
		{"alice", "root", "goosefs.master.security.impersonation.alice.users"},
	} {
		err := rules.refusal(c.by, c.as, groups)
		if c.refused == "" && err != nil || c.refused != "" && (err == nil || !strings.Contains(err.Error(), c.refused)) {
			t.Errorf("%s as %s: %v, want %q", c.by, c.as, err, c.refused)
		}
	}
}

// Groups are asked for once, and again when the answer is old; names without end take no memory without end.
func TestGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := 0
		g := NewGroups(func(user string) ([]string, error) {
			asked++
			if user == "alice" {
				return []string{"alice", "staff"}, nil
			}
			return []string{"half"}, errors.New("no such user")
		}, time.Minute)
		for range 3 {
			if got := g.Of("alice"); !slices.Equal(got, []string{"alice", "staff"}) {
				t.Errorf("alice is in %v", got)
			}
			if got := g.Of("nobody"); len(got) != 0 {
				t.Errorf("an unknown user is in %v", got)
			}
		}
		if asked != 2 {
			t.Errorf("asked %d times", asked)
		}
		time.Sleep(time.Minute)
		if g.Of("alice"); asked != 3 {
			t.Errorf("asked %d times after a minute", asked)
		}
		for range 2 * groupsKept {
			g.Of(newID())
		}
		if n := len(g.mu.known); n > groupsKept {
			t.Errorf("%d users are remembered", n)
		}
	})
	if got := (*Groups)(nil).Of("alice"); got != nil {
		t.Errorf("nobody knows groups, but %v", got)
	}
}

func TestHostGroups(t *testing.T) {
	me, err := user.Current()
	program.Need(t, err)
	own, err := user.LookupGroupId(me.Gid)
	program.Need(t, err)
	groups, err := HostGroups(me.Username)
	if err != nil || len(groups) == 0 || groups[0] != own.Name {
		t.Errorf("%s is in %v (%v), want %s first", me.Username, groups, err, own.Name)
	}
	if groups, err := HostGroups("no-such-user-here"); err == nil {
		t.Errorf("a user that does not exist is in %v", groups)
	}
	if groups, err := OwnGroup("alice"); err != nil || !slices.Equal(groups, []string{"alice"}) {
		t.Errorf("alice is in %v (%v)", groups, err)
	}
}

// properties are a configuration.
type properties map[string]string

func (p properties) String(name string) string { return p[name] }
func (p properties) List(name string) []string {
	return strings.Fields(strings.ReplaceAll(p[name], ",", " "))
}
func (p properties) Duration(string) time.Duration { return time.Minute }
func (p properties) Prefix(prefix string) map[string]string {
	found := make(map[string]string)
	for name, value := range p {
		if strings.HasPrefix(name, prefix) {
			found[name] = value
		}
	}
	return found
}

func TestProperties(t *testing.T) {
	const scheme, mapping, name, as = "goosefs.security.authentication.type", "goosefs.security.group.mapping.class", "goosefs.security.login.username", "goosefs.security.login.impersonation.username"
	p := properties{
		scheme: "simple", mapping: "com.qcloud.cos.goosefs.security.group.provider.IdentityUserGroupsMapping",
		"goosefs.master.security.impersonation.hive.users": "alice,bob", "goosefs.master.security.impersonation.hive.groups": "staff",
		"goosefs.master.security.impersonation.j.doe@x.users": "*", "goosefs.master.security.impersonation.users": "stray",
	}
	o, err := OptionsOf(p)
	if err != nil || o.Scheme != SIMPLE || !slices.Equal(o.Groups.Of("alice"), []string{"alice"}) {
		t.Fatalf("options %+v, %v", o, err)
	}
	if len(o.Impersonation) != 2 || !slices.Equal(o.Impersonation["hive"].Users, []string{"alice", "bob"}) ||
		!slices.Equal(o.Impersonation["hive"].Groups, []string{"staff"}) || !slices.Equal(o.Impersonation["j.doe@x"].Users, []string{"*"}) {
		t.Errorf("rules %v", o.Impersonation)
	}
	if l, err := LoginOf(p); err != nil || l != (Login{Scheme: SIMPLE, User: ProcessUser()}) {
		t.Errorf("login %+v, %v", l, err)
	}
	p[name], p[as] = "hive", "alice"
	if l, err := LoginOf(p); err != nil || l != (Login{Scheme: SIMPLE, User: "hive", As: "alice"}) {
		t.Errorf("login %+v, %v", l, err)
	}
	p[as] = "_HDFS_USER_"
	if l, err := LoginOf(p); err != nil || l.As != "" {
		t.Errorf("login %+v, %v", l, err)
	}
	p[name] = "a\nb"
	if _, err := LoginOf(p); err == nil || !strings.Contains(err.Error(), name) {
		t.Errorf("a name with a line break: %v", err)
	}
	p[mapping] = "LdapGroupsMapping"
	if _, err := OptionsOf(p); err == nil || !strings.Contains(err.Error(), mapping+"=LdapGroupsMapping") {
		t.Errorf("an unknown mapping: %v", err)
	}
	p[scheme] = "KERBEROS"
	if _, err := OptionsOf(p); err == nil || !strings.Contains(err.Error(), `"KERBEROS": want NOSASL or SIMPLE`) {
		t.Errorf("an unknown scheme: %v", err)
	}
	if _, err := LoginOf(p); err == nil {
		t.Error("a login by an unknown scheme")
	}
}

func TestProcessUser(t *testing.T) {
	if name := ProcessUser(); checkName(name) != nil {
		t.Errorf("this process runs as %q", name)
	}
	if Self() != (Login{Scheme: SIMPLE, User: ProcessUser()}) {
		t.Errorf("it logs in as %+v", Self())
	}
}

func TestSuperusers(t *testing.T) {
	groups := NewGroups(func(user string) ([]string, error) {
		return []string{user, "wheel"}[:map[string]int{"alice": 2}[user]], nil
	}, time.Minute)
	s := Superusers{User: "root", Group: "wheel", Groups: groups}
	for user, super := range map[string]bool{"root": true, "alice": true, "bob": false, "": false} {
		if s.Has(user) != super {
			t.Errorf("%q is a superuser: %v", user, !super)
		}
	}
	if (Superusers{User: "", Groups: groups}).Has("") || (Superusers{User: "root"}).Has("alice") {
		t.Error("nobody, or somebody in no group, is a superuser")
	}
	if text := s.Refusal("bob", "/a.B/Free"); !strings.Contains(text, "user=bob is not a superuser, and Free is for those") || !strings.Contains(text, "wheel") {
		t.Errorf("%s", text)
	}
}

package join

import (
	"io"
	"maps"
	"strings"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/pki"
)

func TestSiteKeepsTheUsersLines(t *testing.T) {
	const users = "\ufeff# mine \\\r\ngoosefs.logs.level=debug\r\ngoosefs.master.rpc.addresses=a:1,\\\r\n  b:1\r\ngoosefs.logs.format=json"
	file, err := parseSite([]byte(users))
	if err != nil {
		t.Fatal(err)
	}
	own := map[string]string{"goosefs.master.rpc.addresses": "m1:9200", workProperty: `/a b\c`}
	text := file.with(own)
	pairs, err := conf.ParseProperties("file", text)
	want := map[string]string{"goosefs.logs.level": "debug", "goosefs.logs.format": "json"}
	maps.Copy(want, own)
	if err != nil || len(pairs) != len(want) || !maps.Equal(byName(pairs), want) {
		t.Fatalf("%v in\n%s", err, text)
	}
	again, err := parseSite(text)
	if err != nil || !maps.Equal(again.stored, own) || string(again.with(own)) != string(text) || strings.Contains(string(again.with(nil)), "m1") {
		t.Errorf("read again: %v\n%s", err, again.with(own))
	}
	if _, err := parseSite([]byte(blockBegin + "\na=b\n")); err == nil {
		t.Error("a block without its end is accepted")
	}
}

func newTestSetup(line string, before *record) (*setup, error) {
	h := &localHost{out: io.Discard, checks: checks{Resolves: func(host string) bool { return !strings.HasSuffix(host, ".late") }, FindSelf: func(c *conf.Conf) (string, error) {
		if strings.HasPrefix(c.MasterAddresses()[0], "self:") {
			return "self", nil
		}
		return "", nil
	}}}
	var r request
	for word := range strings.FieldsSeq(line) {
		if point, ok := strings.CutPrefix(word, "--mount="); ok {
			r.mounts = append(r.mounts, point)
		} else if option, ok := strings.CutPrefix(word, "-o"); ok {
			r.options = append(r.options, option)
		} else {
			r.properties = append(r.properties, word)
		}
	}
	s, err := h.newSetup(r, site{}, before)
	if err == nil {
		err = s.check(before)
	}
	return s, err
}

func TestRefusedSetups(t *testing.T) {
	for line, want := range map[string]string{
		"--tier=HDD:/none/d:1G":                     "name all masters",
		"--masters=m":                               "would run nothing",
		"--masters=self -orw":                       "-o needs --mount",
		"--masters=self --mount=/a --mount=/b":      "once",
		"--masters=self --mount=/a -ouid=x":         "not a number",
		"--masters=self --mount=/":                  "write a folder",
		"--masters=self -Daws.secretKey=s":          "is a secret",
		"--masters=self --tier=HDD:/tmp/d:1G":       "private /tmp",
		"--masters=self --tier=HDD:/none/d:1":       "no unit",
		"--masters=self --unverified-networks=10/8": "not a network",
		"--masters=m --tier=HDD:/none/d:1G":         "goosefs leave first",
	} {
		if _, err := newTestSetup(line, &record{Master: true}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", line, err, want)
		}
	}
}

func TestChangesConcernOnlyTheirUnits(t *testing.T) {
	fingerprints := func(more string) map[conf.Role]string {
		s, err := newTestSetup("--masters=self --dir=/none --tier=HDD:/none/d:1G "+more, nil)
		if err != nil {
			t.Fatal(err)
		}
		s.Mount = "/none/m"
		list, err := s.services("/usr/bin/goosefs")
		all := map[conf.Role]string{}
		for _, v := range list {
			all[v.role] = v.fingerprint([32]byte{}, nil)
		}
		if err != nil || len(all) != 3 {
			t.Fatal(all, err)
		}
		return all
	}
	base := fingerprints("")
	for more, want := range map[string]string{
		"": "", "--high=0.8": "worker", "-Dgoosefs.master.names.max=5000000": "master", "-Dgoosefs.fuse.entry.timeout=1s": "fuse", "-Dgoosefs.logs.format=json": "master worker fuse",
	} {
		for role, now := range fingerprints(more) {
			if (now != base[role]) != strings.Contains(want, string(role)) {
				t.Errorf("%s is to restart %q, and is wrong about the %s", more, want, role)
			}
		}
	}
}

func TestWhoEncrypts(t *testing.T) {
	byHand := must(must(pki.Token{}.Found("m", time.Now())).Parse())
	met, adopted := *byHand, must(must(newToken().Found("m", time.Now())).Parse())
	met.Masters, adopted.Masters = []string{"m:9200"}, []string{"m:9200"}
	for name, c := range map[string]struct {
		situation
		want bool
	}{
		"a new master without a token":         {situation{master: true}, false},
		"a token takes over":                   {situation{master: true, token: true, current: modeOff, has: &met}, true},
		"no token takes over":                  {situation{master: true, current: modeOff, has: &met}, false},
		"the same after its processes ended":   {situation{master: true, has: &met}, false},
		"a master in the middle of an upgrade": {situation{master: true, current: modeOff, has: byHand}, false},
		"a master with a certificate by hand":  {situation{master: true, has: byHand}, true},
		"a master that has adopted a token":    {situation{master: true, has: adopted}, true},
		"a further host with a certificate":    {situation{current: modeOff, has: &pki.Credentials{}}, true},
		"a host that has lost its certificate": {situation{master: true, current: modeRequired}, true},
		"a host that 0.7 has left at OPTIONAL": {situation{master: true, current: modeOptional, has: byHand}, true},
	} {
		if got := c.encrypts(); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestFurtherHostsNeedAToken(t *testing.T) {
	const off = " -D" + modeProperty + "=OFF"
	for line, want := range map[string]bool{"--tier=HDD:/none/d:1G": true, "--tier=HDD:/none/d:1G" + off: true, "--mount=/none/m": true, "--mount=/none/m" + off: false} {
		s, _ := newTestSetup("--masters=m "+line, nil) // its check may miss /dev/fuse
		if got := s.needsToken(t.Context(), must(s.conf(conf.RoleUser))); got != want {
			t.Errorf("%s: %v", line, got)
		}
	}
}

func TestDecideMissing(t *testing.T) {
	open := func(hosts string) []bool {
		return []bool{strings.Contains(hosts, "a"), strings.Contains(hosts, "b"), strings.Contains(hosts, "c")}
	}
	for _, c := range [][3]string{{"", "", "a and 1 more of the masters"}, {"a", "", "1 of the masters b, c"}, {"bc", "", "a, the first master"}, {"ab", "", ""}, {"", "bc", ""}} {
		if got := decideMissing([]string{"a:1", "b:1", "c:1"}, open(c[0]), open(c[1])); got != c[2] {
			t.Errorf("%q: %q", c, got)
		}
	}
}

func TestQuorumDecisions(t *testing.T) {
	members := []client.Master{{JournalAddress: "a", Available: true}, {JournalAddress: "b", Available: true}, {JournalAddress: "c"}}
	for list, want := range map[string]string{"a b d": "c", "a c d": "b", "a d e": "c", "a b c d": "", "a b d e f": ""} {
		if got, _ := replaced(members, strings.Fields(list)); got.JournalAddress != want {
			t.Errorf("%s replaces %q, want %q", list, got.JournalAddress, want)
		}
	}
	if checkMajority(members, "a") == nil || checkMajority(members, "c") != nil {
		t.Error("only the master that is down may leave")
	}
}

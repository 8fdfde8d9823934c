package join

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/wire/enroll"
	"goosefs/roles/master/offline"
	"goosefs/test/wait"
)

// wantOutcome wants an error with a text, or none if that is empty.
func wantOutcome(t *testing.T, name string, err error, text string) {
	t.Helper()
	if (err == nil) != (text == "") || err != nil && !strings.Contains(err.Error(), text) {
		t.Errorf("%s: %v, want %q", name, err, text)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func journalOf(members int, isUnused bool) offline.Journal {
	return offline.Journal{Cluster: "a", Members: make([]string, members), Unused: func(...string) bool { return isUnused }}
}

func TestAnotherList(t *testing.T) {
	ours, theirs, alone := sighting{cluster: "a", members: 3}, sighting{cluster: "b", members: 3}, sighting{cluster: "b", members: 1}
	for name, c := range map[string]struct {
		journal  offline.Journal
		was, now []sighting
		want     string
	}{
		"another spelling":               {was: []sighting{ours}, now: []sighting{ours}},
		"wrong ports":                    {was: []sighting{ours}, want: "none of the new --masters answers"},
		"another cluster":                {was: []sighting{ours}, now: []sighting{ours, theirs}, want: "another cluster"},
		"another authority":              {was: []sighting{{authority: "x"}}, now: []sighting{{authority: "y"}}, want: "another cluster"},
		"the old masters are gone":       {now: []sighting{theirs}},
		"a master moves its port":        {journal: journalOf(3, false), was: []sighting{ours}},
		"a stopped master is misled":     {journal: journalOf(3, true), now: []sighting{theirs}, want: "another cluster"},
		"a lone master with data":        {journal: journalOf(1, false), now: []sighting{theirs}, want: "another cluster"},
		"a lone master without":          {journal: journalOf(1, true), now: []sighting{theirs}},
		"masters that ran alone combine": {journal: journalOf(1, false), now: []sighting{alone}},
	} {
		wantOutcome(t, name, checkList(c.journal, c.was, c.now), c.want)
	}
}

func TestChecksOfTheStart(t *testing.T) {
	s := must(newTestSetup("--masters=self --dir=/none --tier=HDD:/none/d:1G", nil))
	h := &localHost{out: io.Discard}
	for want, j := range map[string]offline.Journal{"give --masters a,b": {Moved: true, Members: []string{"a:1", "b:1"}}, "would not start: cause": {}} {
		h.CheckMaster = func(*conf.Conf) (offline.Journal, error) { return j, errors.New("cause") }
		_, err := h.checkJournal(s)
		wantOutcome(t, "journal", err, want)
	}
	h.CheckWorker = func(_ *conf.Conf, former []string) ([]string, error) { return former, nil }
	wantOutcome(t, "tiers", h.checkTiers(&plan{setup: s, before: &s.record}, must(s.conf(conf.RoleWorker))), "/none/d has pending")

	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	s.Worker, h.ExplainStart = false, func(err error, _ conf.Role, _ *conf.Conf) error { return fmt.Errorf("explained: %w", err) }
	ports := func(running []predecessor, list ...Port) error {
		h.Ports = func(*conf.Conf, conf.Role) ([]Port, error) { return list, nil }
		return h.checkPorts(s, running)
	}
	held, own := Port{Property: "rpc", Address: l.Addr().String()}, predecessor{}
	own.PID, own.Role = os.Getpid(), string(conf.RoleMaster)
	wantOutcome(t, "taken", ports(nil, held), fmt.Sprint("in use by process ", own.PID))
	wantOutcome(t, "its predecessor's", ports([]predecessor{own}, held), "")
	wantOutcome(t, "twice", ports(nil, Port{"web", held.Address, true}, held), "web and rpc are both")
	wantOutcome(t, "not this host's", ports(nil, Port{Address: "192.0.2.1:9200"}), "explained")
}

func TestNameThatDoesNotResolveYet(t *testing.T) {
	_, err := newTestSetup("--masters="+must(os.Hostname())+".late --tier=HDD:/none/d:1G", nil)
	wantOutcome(t, "its own", err, "does not resolve, and may be this host")
	_, err = newTestSetup("--masters=alias.late --tier=HDD:/none/d:1G", &record{Master: true})
	wantOutcome(t, "a master's", err, "alias.late does not resolve")
	_, err = newTestSetup("--masters=self,other.late --dir=/none", nil)
	wantOutcome(t, "another's", err, "")
}

func TestRemedies(t *testing.T) {
	for name, c := range map[string]struct {
		mismatch
		want remedy
	}{
		"two of three had the wrong token":    {mismatch{listed: 3, trusted: 1, otherToken: true, members: 2, unused: true}, adoptToken},
		"and the third waits with the right":  {mismatch{listed: 3, trusted: 1, otherToken: true, members: 2, confirmed: true}, adoptToken},
		"a complete cluster":                  {mismatch{listed: 3, trusted: 2, otherToken: true, members: 3, unused: true}, refuse},
		"one unused master":                   {mismatch{listed: 1, otherToken: true, members: 1, unused: true}, adoptToken},
		"one master with data":                {mismatch{listed: 1, otherToken: true, members: 1}, refuse},
		"a master that ran alone":             {mismatch{listed: 3, foreign: 2, otherToken: true, members: 1, unused: true}, enrollAgain},
		"it becomes the second of two":        {mismatch{listed: 2, master: true, foreign: 1, members: 1, unused: true}, enrollAgain},
		"a journal that may be behind":        {mismatch{listed: 3, foreign: 2, members: 3, unused: true}, refuse},
		"an empty worker":                     {mismatch{listed: 3, foreign: 3, unused: true}, enrollAgain},
		"a worker with data":                  {mismatch{listed: 3, foreign: 3, unused: true, cached: true}, refuse},
		"one stray while the others are down": {mismatch{listed: 3, foreign: 1, unused: true}, refuse},
	} {
		if got := c.remedy(); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func newToken() pki.Token { return must(pki.ReadToken([]byte(pki.NewClusterToken()))) }

func TestMendAfterWrongTokenAndClock(t *testing.T) {
	for _, off := range []time.Duration{24 * time.Hour, -2 * pki.Life, -time.Since(time.Unix(600, 0))} {
		right, sec := newToken(), &security{folder: t.TempDir(), remedy: adoptToken}
		files := must(newToken().Found("m1", time.Now().Add(off)))
		err := cmp.Or(files.Write(sec.folder), sec.planMending(must(files.Parse()), right))
		if err = cmp.Or(err, (&localHost{out: io.Discard}).mend(plan{setup: &setup{}, security: sec}), sec.mended.Write(sec.folder)); err != nil {
			t.Fatal(err)
		}
		has := must(enroll.Installed(sec.folder))
		if err := has.Check(time.Now()); err != nil || has.Contradicts(right) || !has.Trusts(must(files.Parse())) {
			t.Errorf("with a clock that was off by %s: %v", off, err)
		}
		to := must(moveAside(sec.folder, allCertificates(), false))
		kept := must(filepath.Glob(filepath.Join(sec.folder, "aside-*", pki.TokenKeyFile)))
		if len(kept) != 2 || must(enroll.Installed(sec.folder)) != nil || must(enroll.Installed(to)).Authority == nil {
			t.Errorf("set aside: %v", kept)
		}
	}
	_, err := reissue(must(must(newToken().Found("m1", time.Now())).Parse()), time.Now().Add(40*pki.Life))
	wantOutcome(t, "beyond the authority", err, "set the clock")
}

func TestClocks(t *testing.T) {
	now := time.Now()
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Date", now.Add(24*time.Hour).UTC().Format(http.TimeFormat))
	}))
	defer web.Close()
	_, port, _ := net.SplitHostPort(web.Listener.Addr().String())
	c, _, _ := site{}.load(conf.RoleUser, []string{"goosefs.master.web.port=" + port})
	var k clock
	wait.Until(t, "the web port has told its time", func() bool {
		k = readClocks(t.Context(), c, []string{web.Listener.Addr().String()})[0]
		return k.differs()
	})
	k.shows = &x509.Certificate{NotBefore: now.Add(24 * time.Hour), NotAfter: now.Add(pki.Life)}
	corrected, good := clock{shows: k.shows}, clock{shows: &x509.Certificate{NotAfter: now.Add(time.Hour)}}
	check := func(issuer, isUnused bool, clocks ...clock) error {
		return checkClocks(clocks, now, issuer, func() bool { return isUnused })
	}
	wantOutcome(t, "behind", check(false, true, k, clock{}), "behind that of 127.0.0.1")
	wantOutcome(t, "a master with data", check(true, false, k), "not valid here")
	wantOutcome(t, "a master without", check(true, true, k), "")
	wantOutcome(t, "a worker before the masters", check(false, true, corrected), "first on the masters")
	wantOutcome(t, "the first master to mend", check(true, false, corrected), "")
	wantOutcome(t, "one master is right", check(false, true, k, good), "")
}

func TestFoldersOfRelease05(t *testing.T) {
	former := filepath.Join(t.TempDir(), "goosefs")
	if err := os.MkdirAll(former+"/worker/disks", 0o700); err != nil {
		t.Fatal(err)
	}
	c, _, _ := site{}.load(conf.RoleWorker, []string{workerProperty + "=" + former + "/worker"})
	if got := formerWorkFolder(c); got != former {
		t.Errorf("%q is opened", got)
	}
	must(os.Create(former + "/private")).Close()
	if got := formerWorkFolder(c); got != "" {
		t.Errorf("%q is opened, though it has other files", got)
	}
}

func TestPortThatWasOpenStaysSeen(t *testing.T) {
	running, absent := must(net.Listen("tcp", "127.0.0.1:0")), must(net.Listen("tcp", "127.0.0.1:0"))
	absent.Close()
	c, _, err := conf.Load(conf.Input{Args: []string{
		"goosefs.master.embedded.journal.addresses=" + running.Addr().String(), "goosefs.master.rpc.addresses=" + absent.Addr().String(),
	}})
	wantOutcome(t, "configuration", err, "")
	seen := openPorts{}
	seen.probe(t.Context(), c)
	running.Close()
	if open := seen.probe(t.Context(), c); !open[0] || open[1] {
		t.Errorf("after the journal's port has closed: %v, want only that port seen", open)
	}
}

package certs

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/enroll"
	"goosefs/roles/daemon"
	"goosefs/test/wait"
)

// founded has three masters that a cluster token has secured.
func founded(t *testing.T) (s *site, token string) {
	s = newSite(t, 3)
	token = s.token("m0")
	later := map[string]func() error{}
	for _, host := range []string{"m1", "m2"} {
		later[host] = s.waiting(s.process(host, pki.Master, token))
	}
	s.check(s.process("m0", pki.Master, token).Run(t.Context()))
	s.start("m0", "REQUIRED")
	for host, done := range later {
		s.check(done())
		s.start(host, "REQUIRED")
	}
	s.awaitVotes(s.client("m0", "REQUIRED"))
	for _, host := range []string{"m0", "m1", "m2"} {
		wait.Until(t, host+" has been current", func() bool { return enroll.Established(filepath.Join(s.dir, host, "journal"), s.own(host)) })
	}
	return s, token
}

func (s *site) stop(hosts ...string) {
	for _, host := range hosts {
		s.check(s.running[host].Close())
		delete(s.running, host)
	}
}

// ask asks one address for a certificate, and returns the answer.
func (s *site) ask(addr, token, host string, role pki.Role) enroll.Answer {
	parsed, err := pki.ReadToken([]byte(token))
	s.check(err)
	_, answers, err := enroll.Host{Network: s.net, Masters: []string{addr}, Token: parsed, Name: host, Role: role}.Ask(s.t.Context())
	s.check(err)
	return answers[0]
}

func TestMasterWithoutQuorumIssuesNothing(t *testing.T) {
	t.Parallel()
	s, token := founded(t)
	s.check(s.process("w0", pki.Worker, token).Run(t.Context()))
	s.network("w0", "REQUIRED", pki.Worker)
	s.stop("m2")
	wait.Until(t, "the token is revoked", func() bool { return strings.Contains(s.token("m0", "--revoke"), "token is revoked") })
	s.stop("m0", "m1")
	s.start("m2", "REQUIRED")
	for _, host := range []string{"w0", "m2"} {
		due, err := s.own("m0").Issue(s.own(host).Name, s.own(host).Own.Leaf.PublicKey, time.Now().Add(-4*time.Minute), 5*time.Minute+50*time.Second)
		s.check(err)
		s.check(pki.Files{pki.CertificateFile: pki.EncodeCertificates(due)}.Write(s.folder(host)))
	}
	refusal := func(said string) bool { return strings.Contains(said, errNotCurrent.Error()) }
	refused := map[string]func() bool{
		"a worker's request":  func() bool { return s.ask("m2:9200", token, "w1", pki.Worker).State == enroll.Behind },
		"a listed master's":   func() bool { return s.ask("m2:9202", token, "m0", pki.Master).State == enroll.Behind },
		"a wrong token":       func() bool { return s.ask("m2:9200", s.token("m0"), "w1", pki.Worker).State == enroll.Refused },
		"a worker's renewal":  func() bool { return daemon.RenewCertificate(t.Context(), s.networks["w0"], s.masters) != nil },
		"its own renewal":     func() bool { return daemon.RenewCertificate(t.Context(), s.networks["m2"], s.masters) != nil },
		"token --valid":       func() bool { return refusal(s.token("m2", "--valid", "1h")) },
		"tls issue":           func() bool { return refusal(s.run("m2", "", "issue", "--out", s.folder("a"), "alice")) },
		"tls token, far away": func() bool { return refusal(s.run("m0", "", "token", "master")) },
	}
	wrong := make(chan string, len(refused)) // each waits for a leader, so all wait at once
	for what, is := range refused {
		go func() { wrong <- map[bool]string{false: what}[is()] }()
	}
	for range refused {
		if what := <-wrong; what != "" {
			t.Errorf("%s is not refused", what)
		}
	}
	s.says("client/alice", "m2", "", "issue", "--force", "--out", s.folder("a"), "alice")

	// Two masters that have lost their disks do not take the silence of the third for a new cluster.
	for _, host := range []string{"m0", "m1"} {
		s.check(os.RemoveAll(filepath.Join(s.dir, host)))
	}
	s.waiting(s.process("m1", pki.Master, token))
	first, waits := s.process("m0", pki.Master, token), make(chan string, 8)
	first.Waiting = func(what string) { waits <- what }
	ended := make(chan error, 1)
	go func() { ended <- first.Run(t.Context()) }()
	select {
	case what := <-waits:
		if !strings.Contains(what, "a quorum of the masters that have") {
			t.Errorf("the first master waits for %s", what)
		}
	case err := <-ended:
		t.Errorf("the first master does not wait: %v", err)
	}
}

func TestCallsFollowALeaderThatIsNotListed(t *testing.T) {
	t.Parallel()
	s, token := founded(t)
	leader, err := s.client("m0", "REQUIRED").Leader(t.Context())
	s.check(err)
	s.masters = slices.DeleteFunc(s.masters, func(addr string) bool { return addr == leader })
	follower, _, _ := strings.Cut(s.masters[0], ":")
	s.check(s.process("w0", pki.Worker, token).Run(t.Context()))
	s.network("w0", "REQUIRED", pki.Worker)
	due, err := s.own("m0").Issue(s.own("w0").Name, s.own("w0").Own.Leaf.PublicKey, time.Now().Add(-4*time.Minute), 5*time.Minute+50*time.Second)
	s.check(err)
	s.check(pki.Files{pki.CertificateFile: pki.EncodeCertificates(due)}.Write(s.folder("w0")))
	if s.check(daemon.RenewCertificate(t.Context(), s.networks["w0"], s.masters)); s.own("w0").Own.Leaf.Equal(due) {
		t.Error("the certificate is not renewed")
	}
	if got := s.token(follower, "--revoke"); !strings.Contains(got, "token is revoked") {
		t.Fatal(got)
	}
	s.says("are revoked", follower, "", "revoke", "bob")
	for _, addr := range s.masters { // at once, on each master
		if a := s.ask(addr, token, "w1", pki.Worker); a.State != enroll.Refused {
			t.Errorf("after the revocation: %+v", a)
		}
	}
	s.check(s.process("w1", pki.Worker, s.token(follower, "--valid", "1h")).Run(t.Context()))
}

// Masters with journals, all stopped, have no quorum until a majority has certificates.
func TestStoppedClusterMovesToTLS(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	hosts := []string{"m0", "m1", "m2"}
	for _, host := range hosts {
		s.start(host, "OFF")
	}
	s.awaitVotes(s.client("c", "OFF"))
	s.stop(hosts...)
	token := s.token("m0")
	parsed, err := pki.ReadToken([]byte(token))
	s.check(err)
	files, err := parsed.Found("m0", time.Now())
	s.check(err)
	s.check(files.Write(s.folder("m0")))
	s.start("m0", "REQUIRED")
	for host, role := range map[string]pki.Role{"m1": pki.Worker, "m9": pki.Master} {
		if a := s.ask("m0:9202", token, host, role); a.State != enroll.Silent || !strings.Contains(a.Reason, "not formed their quorum") {
			t.Errorf("%s/%s: %+v", role, host, a)
		}
	}
	s.check(s.process("m1", pki.Master, token).Run(t.Context()))
	s.start("m1", "REQUIRED")
	s.check(s.process("w0", pki.Worker, token).Run(t.Context()))
}

func TestMasterWithEmptyJournalLeavesIssuingToItsCluster(t *testing.T) {
	t.Parallel()
	s, token := founded(t)
	s.stop("m1", "m2")
	for _, lost := range []string{"journal", "metastore"} {
		s.check(os.RemoveAll(filepath.Join(s.dir, "m2", lost)))
	}
	s.start("m2", "REQUIRED")
	if a := s.ask("m2:9202", token, "m1", pki.Master); a.State != enroll.Behind {
		t.Errorf("%+v", a)
	}
}

func TestRemovedMasterAdmitsNobody(t *testing.T) {
	t.Parallel()
	s, token := founded(t)
	f := s.client("m0", "REQUIRED")
	wait.NoError(t, "m2 is removed", func() error { return f.RemoveMaster(t.Context(), "m2:9202") })
	wait.Until(t, "the token is revoked", func() bool { return strings.Contains(s.token("m0", "--revoke"), "token is revoked") })
	for _, addr := range []string{"m2:9200", "m2:9202"} {
		if a := s.ask(addr, token, "m1", pki.Master); a.State == enroll.Granted {
			t.Errorf("%s admits a master by the revoked token", addr)
		}
	}
}

// laggard is a master that only knows who leads.
type laggard struct {
	clusterpb.UnimplementedCertificatesServer
}

func (laggard) Join(context.Context, *clusterpb.JoinWithTokenRequest) (*clusterpb.CertificateFiles, error) {
	return nil, wire.NotLeader("m0:9200")
}

func TestHostAsksTheLeaderThatAMasterNames(t *testing.T) {
	t.Parallel()
	s := small(t)
	l, err := s.networks["m0"].Listen("behind:9200")
	s.check(err)
	server := wire.NewServer(slog.New(slog.DiscardHandler))
	clusterpb.RegisterCertificatesServer(server, laggard{})
	go server.Serve(l)
	defer server.Stop()
	for token, want := range map[string]enroll.State{s.token("m0", "--valid", "1h"): enroll.Granted, s.token("m0"): enroll.Refused} {
		if a := s.ask("behind:9200", token, "w1", pki.Worker); a.State != want {
			t.Errorf("%+v, want the state %d", a, want)
		}
	}
}

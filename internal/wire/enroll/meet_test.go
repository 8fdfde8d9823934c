package enroll

import (
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/test/need"

	"google.golang.org/grpc"
)

// table is masters that meet, each on a loopback address of its own. The test makes their steps.
type table struct {
	t         *testing.T
	listeners []net.Listener
	addrs     []string
}

func newTable(t *testing.T, masters int) *table {
	tb := &table{t: t}
	for i := range masters {
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.%d:0", 11+i))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { l.Close() })
		tb.listeners, tb.addrs = append(tb.listeners, l), append(tb.addrs, l.Addr().String())
	}
	return tb
}

// seated is a network whose one listener is open already.
type seated struct {
	wire.Network
	listener net.Listener
}

func (s seated) Listen(string) (net.Listener, error) { return s.listener, nil }

type seat struct {
	*Meeting
	standing Standing
}

// master returns one that does not listen.
func (tb *table) master(i int) *seat {
	s := &seat{standing: Standing{Listed: tb.addrs, Members: tb.addrs, Stake: Settled}}
	s.Meeting = &Meeting{Folder: pki.Empty(nil), Own: tb.addrs[i], Standing: func() Standing { return s.standing }, Log: slog.New(slog.DiscardHandler)}
	s.Folder.Follow(filepath.Join(tb.t.TempDir(), "tls"))
	return s
}

func (tb *table) start(i int, options ...grpc.ServerOption) *seat {
	s := tb.master(i)
	l, _ := wire.NewTLS(seated{listener: tb.listeners[i]}, s.Folder, wire.Automatic, nil).Listen("")
	server := wire.NewServer(s.Log, options...)
	clusterpb.RegisterMeetingServer(server, s.Meeting)
	go server.Serve(l)
	tb.t.Cleanup(server.Stop)
	return s
}

// found gives a master an authority of its own.
func (s *seat) found(t *testing.T, token pki.Token) *seat {
	if err := s.install(token.Found(s.name(s.Own).User, time.Now())); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *seat) authority() string {
	if has := s.Folder.Load(); has.Own != nil {
		return pki.Hash(has.Authority.Certificate)
	}
	return ""
}

func (s *seat) wantRefusal(t *testing.T, want string) {
	t.Helper()
	if s.Step(t.Context()); s.authority() != "" || !strings.Contains(s.Problem(), want) {
		t.Errorf("authority %q, problem %q; want %q", s.authority(), s.Problem(), want)
	}
}

func TestMastersMeet(t *testing.T) {
	t.Parallel()
	tb := newTable(t, 3)
	all := []*seat{tb.start(0), tb.start(1), tb.start(2)}
	for _, s := range all {
		s.Privileged = os.Geteuid() == 0
	}
	if all[2].Step(t.Context()); all[2].authority() != "" || all[2].Problem() != "" {
		t.Fatalf("the last one does not wait: %q", all[2].Problem())
	}
	for _, s := range all {
		s.Step(t.Context())
		if has := s.Folder.Load(); s.authority() == "" || s.authority() != all[0].authority() || has.Name != s.name(s.Own) || has.KnowsClusterToken() {
			t.Fatalf("%s: %v, %q", s.Own, has.Name, s.Problem())
		}
	}
}

func TestWhoCreatesTheAuthority(t *testing.T) {
	members, now := []string{"a", "b", "c"}, time.Now()
	b, c := Answer{Address: "b", State: Plain}, Answer{Address: "c", State: Plain}
	for name, test := range map[string]struct {
		own           string
		others        Answers
		atOnce, later bool
	}{
		"all run":            {"a", Answers{b, c}, true, true},
		"a majority runs":    {"a", Answers{b, {Address: "c"}}, false, true},
		"alone":              {"a", Answers{{Address: "b"}, {Address: "c"}}, false, false},
		"with no member":     {"a", Answers{{Address: "d", State: Plain}}, false, false},
		"not the first":      {"b", Answers{{Address: "a", State: Plain}, c}, false, false},
		"another one has it": {"a", Answers{b, {Address: "c", Authority: "hash"}}, false, false},
	} {
		m := &Meeting{Own: test.own}
		if atOnce, later := m.creates(members, test.others, now), m.creates(members, test.others, now.Add(silentGrace)); atOnce != test.atOnce || later != test.later {
			t.Errorf("%s: at once %v, later %v", name, atOnce, later)
		}
	}
}

func TestWhoGetsNoCertificateByMeeting(t *testing.T) {
	t.Parallel()
	token, _ := pki.ReadToken([]byte(pki.NewClusterToken()))
	for want, arrange := range map[string]func(granter, asker *seat){
		"is not one of the masters": func(g, _ *seat) { g.standing.Listed = g.standing.Listed[:1] },
		"runs as root, and":         func(g, _ *seat) { g.Privileged = true },
		"calling back: ":            func(_, a *seat) { a.standing.Listed = nil },
		"needs a token: run":        func(g, a *seat) { g.standing.Joined = []string{a.Own} },
		"needs a token":             func(g, _ *seat) { g.found(t, token) },
		" needs a token":            func(g, a *seat) { g.Folder.Revoke(pki.Revoked{a.name(a.Own): time.Now()}) },
		"set goosefs.security.tls.folder": func(_, a *seat) {
			a.Folder.Follow("/dev/null/tls")
		},
	} {
		tb := newTable(t, 2)
		granter, asker := tb.start(0).found(t, pki.Token{}), tb.start(1)
		if arrange(granter, asker); asker.standing.Listed == nil { // another process than the one at the listed port asks
			asker = tb.master(1)
		}
		asker.wantRefusal(t, want)
	}
}

func TestRootTakesNoAuthorityOfAnotherUser(t *testing.T) {
	t.Parallel()
	need.Root(t)
	tb := newTable(t, 2)
	tb.start(0).found(t, pki.Token{})
	asker := tb.start(1)
	asker.Privileged = true
	asker.wantRefusal(t, "runs as root, and")
}

func TestGrantWithoutACallBackIsRefused(t *testing.T) {
	t.Parallel()
	tb := newTable(t, 2)
	tb.start(0, grpc.ChainUnaryInterceptor(func(context.Context, any, *grpc.UnaryServerInfo, grpc.UnaryHandler) (any, error) {
		return &clusterpb.CertificateFiles{}, nil
	})).found(t, pki.Token{})
	tb.start(1).wantRefusal(t, "it has not called back")
}

func TestRequestFromAnotherAddressIsRefused(t *testing.T) {
	t.Parallel()
	tb := newTable(t, 2)
	granter := tb.start(0).found(t, pki.Token{})
	key, _ := pki.NewKey()
	public, _ := x509.MarshalPKIXPublicKey(key.Public())
	for want, n := range map[string]wire.Network{
		"comes from 127.0.0.1, which is not its address": wire.Pinned(wire.TCP{}, granter.authority()),
		"issues no certificates":                         wire.TCP{}.From("127.0.0.12", false), // in plain text
	} {
		conn, _ := wire.Dial(n, granter.Own)
		defer conn.Close()
		_, err := clusterpb.NewMeetingClient(conn).Ask(t.Context(), &clusterpb.MeetingRequest{JournalAddress: tb.addrs[1], PublicKey: public})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestInvitedMasterGetsItsCertificate(t *testing.T) {
	t.Parallel()
	tb := newTable(t, 2)
	granter, asker := tb.start(0).found(t, pki.Token{}), tb.start(1)
	granter.standing.Listed, granter.standing.Joined = tb.addrs[:1], tb.addrs
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); asker.Run(ctx) }()
	granter.Invite(ctx, asker.Own)
	cancel()
	if <-done; asker.authority() != granter.authority() || granter.isInvited(asker.Own) {
		t.Errorf("%q", asker.Problem())
	}
}

func TestMastersThatRanAloneAgreeOnAnAuthority(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		stakes [2]Stake
		want   [2]int // whose authority each has in the end
	}{
		{[2]Stake{Unused, Unused}, [2]int{0, 0}}, {[2]Stake{Unused, Alone}, [2]int{1, 1}}, {[2]Stake{Alone, Unused}, [2]int{0, 0}},
		{[2]Stake{Alone, Settled}, [2]int{1, 1}}, {[2]Stake{Settled, Settled}, [2]int{0, 1}},
	} {
		tb := newTable(t, 2)
		var seats [2]*seat
		var before [2]string
		for i := range seats {
			seats[i] = tb.start(i).found(t, pki.Token{})
			seats[i].standing.Stake, before[i] = c.stakes[i], seats[i].authority()
		}
		for i, s := range seats {
			if s.Step(t.Context()); s.authority() != before[c.want[i]] {
				t.Errorf("%+v: master %d has another authority", c, i)
			}
		}
	}
}

package auth

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// from is the context of a call. No connection is made to the address.
func from(addr string, id Identity) context.Context {
	return With(peer.NewContext(context.Background(), &peer.Peer{Addr: net.TCPAddrFromAddrPort(netip.MustParseAddrPort(addr))}), id)
}

func asWorker(ctx context.Context) context.Context {
	return metadata.NewIncomingContext(ctx, metadata.Pairs("user-agent", workerAgent+" grpc-go"))
}

func enter(l *Limiter, ctx context.Context, k kind) (place, error) {
	id, _ := Of(ctx)
	return l.enter(ctx, id, k)
}

func named(user string) Identity { return Identity{User: user} }

func certified(user string) Identity {
	return Identity{User: user, Peer: user, Proof: ByCertificate}
}

func TestWhoSharesALimit(t *testing.T) {
	const here, again, there = "127.0.0.2:1", "[::ffff:127.0.0.2]:2", "127.0.0.3:1"
	worker, nameless := certified("ann"), certified("ann")
	worker.Role, nameless.User = Worker, ""
	for _, c := range []struct {
		name          string
		first, second context.Context
		kind          kind
		refused       string
	}{
		{"two connections", from(here, named("ann")), from(again, named("ann")), call, `1 open calls is reached for user "ann" on 127.0.0.2`},
		{"two users", from(here, named("ann")), from(here, named("bob")), call, ""},
		{"a name on two hosts", from(here, named("ann")), from(there, named("ann")), call, ""},
		{"a verified user on two hosts", from(here, certified("ann")), from(there, certified("ann")), write, `1 open writes is reached for user "ann":`},
		{"the sessions of two hosts", from(here, certified("ann")), from(there, certified("ann")), sessionLoad, ""},
		{"a verified user who has not logged in", from(here, certified("ann")), from(here, nameless), sessionLoad, "raise goosefs.limits.user.sessions"},
		{"a stranger with the name of a verified user", from(here, named("ann")), from(here, certified("ann")), sessionLoad, ""},
		{"no name", from(here, Identity{}), from(again, Identity{}), read, "the callers without a name on 127.0.0.2"},
		{"a worker of the same user", from(here, named("ann")), asWorker(from(here, named("ann"))), read, ""},
		{"two such workers", asWorker(from(here, named("ann"))), asWorker(from(here, named("ann"))), read, `the workers of user "ann"`},
		{"a client's certificate", from(here, certified("ann")), asWorker(from(here, certified("ann"))), read, `reached for user "ann"`},
		{"workers with certificates", from(here, worker), from(here, worker), read, ""},
	} {
		l := NewLimiter(Limits{Calls: 1, Streams: 1, Sessions: 1}, slog.New(slog.DiscardHandler))
		first, err := enter(l, c.first, c.kind)
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		second, err := enter(l, c.second, c.kind)
		if _, refused := LimitRefused(err); refused != (c.refused != "") || !strings.Contains(fmt.Sprint(err), c.refused) {
			t.Errorf("%s: %v", c.name, err)
		}
		l.leave(first)
		if l.leave(second); len(l.mu.accounts) > 0 {
			t.Errorf("%s: left are %v", c.name, l.mu.accounts)
		}
	}
}

// An unverified caller gains little by taking more names, and takes nothing from verified users or other hosts.
func TestManyNames(t *testing.T) {
	var log bytes.Buffer
	l := NewLimiter(Limits{Calls: 2}, slog.New(slog.NewTextHandler(&log, nil)))
	var err error
	for i := range 100 {
		_, err = enter(l, from("127.0.0.2:1", named(fmt.Sprint("user", i))), call)
	}
	if got := wire.FromStatus("stat", "/", err); !errors.Is(got, syscall.EDQUOT) || !strings.Contains(got.Error(), "8 open calls is reached for the unverified users on 127.0.0.2") {
		t.Errorf("got %v", got)
	}
	if counts := maps.Collect(l.Refusals()); counts["calls"] != 92 || len(l.mu.accounts) != 9 || strings.Count(log.String(), "\n") != 1 {
		t.Errorf("refusals: %v; accounts: %d; the log:\n%s", counts, len(l.mu.accounts), &log)
	}
	for _, other := range []context.Context{from("127.0.0.2:1", certified("user0")), from("127.0.0.3:1", named("user0"))} {
		if _, err := enter(l, other, call); err != nil {
			t.Error(err)
		}
	}
}

// A caller that waits gets the rate and no more. Its account is forgotten afterwards.
func TestWaitForRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		l, began := NewLimiter(Limits{Rate: 10}, log), time.Now()
		once := func(user string) error {
			p, err := enter(l, from("127.0.0.2:1", certified(user)), call)
			l.leave(p)
			return err
		}
		for range 110 {
			if err := LimitWait(t.Context(), log, func() error { return once("ann") }); err != nil {
				t.Fatal(err)
			}
		}
		if took, refused := time.Since(began), maps.Collect(l.Refusals())["rate"]; took < 10*time.Second || took > 10*time.Second+firstPause || refused > 100 {
			t.Errorf("110 calls took %v of simulated time and %d refusals", took, refused)
		}
		time.Sleep(2 * sweepEvery)
		if err := once("bob"); err != nil || len(l.mu.accounts) != 1 {
			t.Errorf("%v; accounts: %v", err, l.mu.accounts)
		}
	})
}

func TestWaitEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var said bytes.Buffer
		log := slog.New(slog.NewTextHandler(&said, nil))
		ctx, cancel := context.WithTimeout(t.Context(), 3*warnAfter)
		defer cancel()
		err := LimitWait(ctx, log, func() error { return (&refusal{reason: tooManyReads, limit: 1}).status(account{user: "ann"}) })
		if status.Code(err) != codes.DeadlineExceeded || strings.Count(said.String(), "goosefs.limits.user.streams") != 1 {
			t.Errorf("%v; the log:\n%s", err, &said)
		}
		for _, final := range []error{nil, syscall.EIO, wire.Status(syscall.EDQUOT), wire.Status(syscall.ENOSPC), status.Error(codes.ResourceExhausted, "too large")} {
			if err := LimitWait(t.Context(), log, func() error { return final }); err != final {
				t.Errorf("%v became %v", final, err)
			}
		}
	})
}

// A service that was registered with the server itself has the limits too.
func TestInterceptor(t *testing.T) {
	l, ctx, info := NewLimiter(Limits{Calls: 1}, slog.New(slog.DiscardHandler)), from("127.0.0.2:1", named("ann")), &grpc.UnaryServerInfo{FullMethod: "/a.B/C"}
	_, err := l.unary(ctx, nil, info, func(context.Context, any) (any, error) {
		return l.unary(ctx, nil, info, func(context.Context, any) (any, error) { return nil, nil })
	})
	if _, refused := LimitRefused(err); !refused || len(l.mu.accounts) > 0 {
		t.Errorf("%v; accounts: %v", err, l.mu.accounts)
	}
}

func TestDecide(t *testing.T) {
	const ms = time.Millisecond
	now := time.Unix(1000, 0)
	at := func(paid time.Duration, open ...int) (u usage) {
		copy(u.open[:], open)
		u.paid = now.Add(paid)
		return u
	}
	counts, rate := Limits{Calls: 2, Streams: 3, Sessions: 4}, Limits{Calls: 2, Rate: 10}
	for _, c := range []struct {
		name       string
		limits     Limits
		kind       kind
		have, want usage
		refusal    *refusal
	}{
		{"no limits", Limits{}, call, at(0, 1e6), at(0, 1e6+1), nil},
		{"the last call", counts, call, at(0, 1, 3, 3, 4), at(0, 2, 3, 3, 4), nil},
		{"one call more", counts, call, at(0, 2), at(0, 2), &refusal{tooManyCalls, 2, 0}},
		{"a read beside all writes", counts, read, at(0, 2, 2, 3, 4), at(0, 2, 3, 3, 4), nil},
		{"one read more", counts, read, at(0, 0, 3), at(0, 0, 3), &refusal{tooManyReads, 3, 0}},
		{"a write beside all reads", counts, write, at(0, 2, 3, 2, 4), at(0, 2, 3, 3, 4), nil},
		{"one write more", counts, write, at(0, 0, 0, 3), at(0, 0, 0, 3), &refusal{tooManyWrites, 3, 0}},
		{"a session beside all else", counts, sessionLoad, at(0, 2, 3, 3, 3), at(0, 2, 3, 3, 4), nil},
		{"one session more", counts, sessionLoad, at(0, 0, 0, 0, 4), at(0, 0, 0, 0, 4), &refusal{tooManySessions, 4, 0}},
		{"a long rest earns one second only", rate, call, at(-time.Hour), at(100*ms, 1), nil},
		{"the last of a burst", rate, read, at(900 * ms), at(1000*ms, 0, 1), nil},
		{"too fast", rate, call, at(930 * ms), at(930 * ms), &refusal{tooFast, 10, 30 * ms}},
		{"sessions have no rate", rate, sessionLoad, at(1000 * ms), at(1000*ms, 0, 0, 0, 1), nil},
		{"a refused call is not paid for", rate, call, at(0, 2), at(0, 2), &refusal{tooManyCalls, 2, 0}},
		{"several users", rate.times(4), call, at(0, 7), at(25*ms, 8), nil},
	} {
		got, r := c.limits.decide(c.have, c.kind, now)
		if got != c.want || (r == nil) != (c.refusal == nil) || r != nil && *r != *c.refusal {
			t.Errorf("%s: got %v, %v; want %v, %v", c.name, got, r, c.want, c.refusal)
		}
	}
}

func TestKindOf(t *testing.T) {
	for _, c := range []struct {
		method string
		stream bool
		want   kind
	}{
		{pb.FileSystemMasterClientService_GetStatus_FullMethodName, false, call},
		{pb.FileSystemMasterClientService_ListStatus_FullMethodName, true, read},
		{pb.BlockWorker_ReadBlock_FullMethodName, true, read},
		{pb.BlockWorker_WriteBlock_FullMethodName, true, write},
		{pb.SaslAuthenticationService_Authenticate_FullMethodName, true, sessionLoad},
		{clusterpb.Locks_KeepLocks_FullMethodName, false, sessionLoad},
		{clusterpb.Workers_Report_FullMethodName, true, sessionLoad},
		{clusterpb.Workers_Persisted_FullMethodName, false, sessionLoad},
		{"/some.later.Service/Call", false, call},
	} {
		if got := kindOf(c.method, c.stream); got != c.want {
			t.Errorf("%s is counted among the %v", c.method, reason(got))
		}
	}
}

package history

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"syscall"
	"testing"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

func TestMatches(t *testing.T) {
	for _, c := range []struct {
		a, b Name
		want bool
	}{
		{Of("a", 0), Of("a", 0), true},
		{Of("a", 0), Of("a", 1), false},
		{Of("a", 0), Of("b", 0), false},
		{"a", Of("a", 7), true},
		{"a", "a", true},
		{"a", Of("ab", 0), false},
		{"", "", false},
		{Of("", 1), "a", false},
	} {
		if c.a.Matches(c.b) != c.want || c.b.Matches(c.a) != c.want {
			t.Errorf("%q and %q: want %v", c.a, c.b, c.want)
		}
	}
}

func TestRefusalIsESTALE(t *testing.T) {
	err := wire.Status(refusal("b.0"))
	if server, refused := Refused(err); !refused || server != "b.0" || !errors.Is(wire.FromStatus("read", "/f", err), syscall.ESTALE) {
		t.Errorf("%v: refused %v by %q", err, refused, server)
	}
	for _, other := range []error{nil, io.EOF, wire.Status(syscall.ESTALE), wire.NotLeader("")} {
		if _, refused := Refused(other); refused {
			t.Errorf("%v counts as a refusal", other)
		}
	}
}

func TestBinding(t *testing.T) {
	b := NewBinding("")
	if b.Observe(refusal("b.0")); b.Ended() {
		t.Fatal("a binding ends before it knows its history")
	}
	b.Learn("a.0")
	b.Learn("b.0")
	b.Observe(refusal("a.0")) // of another pin
	b.Observe(wire.Status(syscall.ESTALE))
	ctx, err := b.Pin(t.Context())
	sent, _ := metadata.FromOutgoingContext(ctx)
	if pins := sent.Get(header); err != nil || len(pins) != 1 || pins[0] != "a.0" {
		t.Fatalf("pins %v, %v", pins, err)
	}
	b.Observe(refusal("a.1"))
	b.Observe(refusal("c.0"))
	if _, err := b.Pin(t.Context()); err != ErrEnded || b.Successor() != "a.1" {
		t.Errorf("after a refusal: %v, successor %q", err, b.Successor())
	}
}

// incoming returns the context of a call with pins.
func incoming(t *testing.T, pins ...string) context.Context {
	return metadata.NewIncomingContext(t.Context(), metadata.MD{header: pins})
}

func TestGuardChecksBeforeAndAfterACall(t *testing.T) {
	notLeader := wire.NotLeader("")
	for name, c := range map[string]struct {
		pins            []string
		after           Name
		deferred        error
		handled, passed bool
	}{
		"no pin":              {nil, "b.0", nil, true, true},
		"own history":         {[]string{"a.1", "a"}, "a.1", nil, true, true},
		"another epoch":       {[]string{"a", "a.0"}, "a.1", nil, false, false},
		"changes in the call": {[]string{"a"}, "", nil, true, false},
		"does not lead":       {[]string{"b"}, "a.1", notLeader, false, false},
	} {
		own, handled := Name("a.1"), false
		g := Guard{Own: func() Name { return own }, Defer: func() error { return c.deferred }}
		reply, err := g.unary(incoming(t, c.pins...), nil, nil, func(context.Context, any) (any, error) {
			own, handled = c.after, true
			return "reply", nil
		})
		_, refused := Refused(err)
		if handled != c.handled || (reply != nil) != c.passed || refused != (!c.passed && c.deferred == nil) || c.deferred != nil && err != c.deferred {
			t.Errorf("%s: handled %v, reply %v, %v", name, handled, reply, err)
		}
	}
}

// countingStream counts the messages that it sends.
type countingStream struct {
	grpc.ServerStream
	ctx  context.Context
	sent atomic.Int32
}

func (s *countingStream) Context() context.Context { return s.ctx }
func (s *countingStream) RecvMsg(any) error        { return nil }
func (s *countingStream) SendMsg(any) error {
	s.sent.Add(1)
	return nil
}

func TestGuardEndsAStreamWhenTheHistoryChanges(t *testing.T) {
	own := Name("a")
	g, stream := Guard{Own: func() Name { return own }}, &countingStream{ctx: incoming(t, "a")}
	err := g.stream(nil, stream, &grpc.StreamServerInfo{}, func(_ any, s grpc.ServerStream) error {
		if err := errors.Join(s.RecvMsg(nil), s.SendMsg(nil)); err != nil {
			t.Error(err)
		}
		own = "b"
		if s.RecvMsg(nil) == nil || s.SendMsg(nil) == nil {
			t.Error("a message passes in another history")
		}
		return nil
	})
	if _, refused := Refused(err); !refused || stream.sent.Load() != 1 {
		t.Errorf("%d messages were sent, %v", stream.sent.Load(), err)
	}
	login := &grpc.StreamServerInfo{FullMethod: pb.SaslAuthenticationService_Authenticate_FullMethodName}
	if err := g.stream(nil, stream, login, func(any, grpc.ServerStream) error { return nil }); err != nil {
		t.Errorf("a login: %v", err)
	}
}

package client

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// scriptedBacklog answers with one state of a mount after the other, and stays with the last. nil is an empty backlog.
type scriptedBacklog struct {
	clusterpb.UnimplementedWritebackServer
	mu     sync.Mutex
	states []*clusterpb.MountBacklog
	upTo   []uint64 // of the requests
	parked string   // the path of a parked change; empty: names are refused
}

func (s *scriptedBacklog) Backlog(_ context.Context, req *clusterpb.BacklogRequest) (*clusterpb.BacklogReport, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if req.GetMost() > 0 && s.parked == "" {
		return nil, status.Error(codes.PermissionDenied, "for superusers")
	} else if req.GetMost() > 0 {
		return &clusterpb.BacklogReport{Changes: []*clusterpb.LoggedChange{{Path: s.parked, Parked: "conflict"}}}, nil
	}
	report := &clusterpb.BacklogReport{UpTo: uint64(7 + len(s.upTo))}
	if m := s.states[min(len(s.upTo), len(s.states)-1)]; m != nil {
		report.Mounts = append(report.Mounts, m)
	}
	s.upTo = append(s.upTo, req.GetUpTo())
	return report, nil
}

func withBacklog(t *testing.T, states ...*clusterpb.MountBacklog) (*WriteBack, *scriptedBacklog) {
	p, s := newPlay(t, 0, 0), &scriptedBacklog{states: states}
	p.serve("m0", 9200, func(server *grpc.Server) { clusterpb.RegisterWritebackServer(server, s) })
	return &WriteBack{p.connection()}, s
}

func TestFlushWaitsForWhatWasPendingAtItsStart(t *testing.T) {
	synctest.Test(t, testFlushWaitsForWhatWasPendingAtItsStart)
}

func testFlushWaitsForWhatWasPendingAtItsStart(t *testing.T) {
	failing := &clusterpb.MountBacklog{Changes: 1, Failing: 1}
	f, s := withBacklog(t, &clusterpb.MountBacklog{Changes: 3}, failing, failing, nil)
	var told []int64
	err := f.Flush(t.Context(), "/", func(b Backlog) { told = append(told, b.Total().Changes) })
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil || !slices.Equal(told, []int64{3, 1, 1}) || !slices.Equal(s.upTo, []uint64{0, 7, 7, 7}) {
		t.Errorf("told %v, asked up to %v: %v", told, s.upTo, err)
	}
}

// A master that notices the deadline first ends the flush no sooner than the caller's context does.
func TestFlushTimesOutWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlay(t, 0, 0)
		p.serve("m0", 9200, func(server *grpc.Server) {
			clusterpb.RegisterWritebackServer(server, clusterpb.UnimplementedWritebackServer{})
		})
		ctx, cancel := context.WithTimeout(t.Context(), flushPause/2)
		defer cancel()
		if err := p.client().Flush(ctx, "/", nil); !errors.Is(err, context.DeadlineExceeded) || ctx.Err() == nil {
			t.Errorf("%v, and the context: %v", err, ctx.Err())
		}
	})
}

func TestDrainGivesUpWithTheReason(t *testing.T) { synctest.Test(t, testDrainGivesUpWithTheReason) }

func testDrainGivesUpWithTheReason(t *testing.T) {
	for remedy, state := range map[string]*clusterpb.MountBacklog{
		"goosefs fs resolve /m/d": {Changes: 3, Parked: 1},
		"--mode readWrite":        {Changes: 3, Stopped: true},
		"report ufs":              {Changes: 3, Failing: 2},
	} {
		state.Path, state.Reason = "/m", "the reason"
		f, _ := withBacklog(t, state)
		err := f.Drain(t.Context(), "/m/d", 0, nil)
		if _, stuck := errors.AsType[*StuckError](err); !stuck || !errors.Is(err, syscall.EBUSY) || !strings.Contains(err.Error(), remedy) ||
			!strings.Contains(err.Error(), "the reason") {
			t.Errorf("%v: %v", state, err)
		}
	}
}

func TestFlushNamesOneCommandThatHelps(t *testing.T) {
	synctest.Test(t, testFlushNamesOneCommandThatHelps)
}

func testFlushNamesOneCommandThatHelps(t *testing.T) {
	for _, c := range []struct{ parked, reason, want string }{
		{"/m/d/f", "the reason", "run: goosefs fs resolve /m/d"},
		{"/m/elsewhere", "the reason", "run: goosefs fs resolve /m/elsewhere"},
		{"/m/d/f", "run goosefs fs resolve /m/d/f", "parked: run goosefs fs resolve /m/d/f"},
	} {
		f, s := withBacklog(t, &clusterpb.MountBacklog{Changes: 1, Parked: 1, Reason: c.reason})
		s.mu.Lock()
		s.parked = c.parked
		s.mu.Unlock()
		if err := f.Flush(t.Context(), "/m/d", nil); err == nil || !strings.HasSuffix(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestFlushEndsWithItsContext(t *testing.T) { synctest.Test(t, testFlushEndsWithItsContext) }

func testFlushEndsWithItsContext(t *testing.T) {
	f, _ := withBacklog(t, &clusterpb.MountBacklog{Changes: 1})
	ctx, cancel := context.WithCancel(t.Context())
	if err := f.Flush(ctx, "/", func(Backlog) { cancel() }); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

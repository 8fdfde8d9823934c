package worker

import (
	"context"
	"testing"
	"testing/synctest"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
)

// A worker that drains turns new reads and writes away, and waits for those that it serves. Other calls go on.
func TestDrain(t *testing.T) {
	w := Worker{counts: new(counts)}
	for method, active := range map[string]*activeStreams{
		pb.BlockWorker_ReadBlock_FullMethodName:  &w.activeReads,
		pb.BlockWorker_WriteBlock_FullMethodName: &w.activeWrites,
	} {
		t.Run(method, func(t *testing.T) { testDrain(t, &w, method, active) })
	}
}

func testDrain(t *testing.T, w *Worker, method string, active *activeStreams) {
	served := &grpc.StreamServerInfo{FullMethod: method}
	serving, end, ended := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- w.countStreams(nil, nil, served, func(any, grpc.ServerStream) error {
			close(serving)
			<-end
			return nil
		})
	}()
	<-serving
	idle := active.refuse()
	calls := 0
	count := func(any, grpc.ServerStream) error { calls++; return nil }
	if err := w.countStreams(nil, nil, served, count); !wire.Unreached(err) || calls != 0 {
		t.Errorf("a new one: %v", err)
	}
	if err := w.countStreams(nil, nil, &grpc.StreamServerInfo{FullMethod: "/other"}, count); err != nil || calls != 1 {
		t.Errorf("another call: %v", err)
	}
	select {
	case <-idle:
		t.Error("idle, though one is served")
	default:
	}
	close(end)
	if err := <-ended; err != nil {
		t.Error(err)
	}
	<-idle
	<-active.refuse()
}

// Idle workers drain at once, and registered ones say so.
func TestDrainAndRegistration(t *testing.T) { synctest.Test(t, testDrainAndRegistration) }

func testDrainAndRegistration(t *testing.T) {
	s := newTestWorker(t, 1, Options{})
	if err := s.worker.AwaitRegistration(t.Context()); err != nil {
		t.Error(err)
	}
	s.worker.Alive()
	s.worker.Drain()
	stream, err := s.client().ReadBlock(t.Context())
	if err == nil {
		_, err = stream.Recv()
	}
	if !wire.Unreached(err) {
		t.Errorf("a read after that: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := (&Worker{counts: new(counts), reports: &reporter{}}).AwaitRegistration(ctx); err == nil {
		t.Error("registered with no master")
	}
}

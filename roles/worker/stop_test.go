package worker

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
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

// What a worker cannot do because it stops is for its clients as if nobody were there: they ask another, or it again when it is
// back, and are told neither that the file is at fault nor that the masters are.
func TestStoppingIsNoAnswer(t *testing.T) { synctest.Test(t, testStoppingIsNoAnswer) }

func testStoppingIsNoAnswer(t *testing.T) {
	s := newTestWorker(t, 1, Options{})
	c := s.client()
	answers := make(chan error, 2)
	s.masters[0].stop()
	go func() {
		stream, err := c.ReadBlock(t.Context())
		if err == nil {
			err = stream.Send(request(1<<24, 0, mib))
		}
		for err == nil { // heartbeats
			_, err = stream.Recv()
		}
		answers <- err
	}()
	stream, err := c.WriteBlock(t.Context())
	if err == nil {
		err = stream.Send(&pb.WriteRequest{Value: &pb.WriteRequest_Command{Command: &pb.WriteRequestCommand{
			Type: pb.RequestType_GOOSEFS_BLOCK.Enum(), Id: proto.Int64(2 << 24), Offset: proto.Int64(0), SpaceToReserve: proto.Int64(mib),
		}}})
	}
	if err == nil {
		_, err = stream.Header()
	}
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		_, err := stream.Recv()
		answers <- err
	}()
	time.Sleep(100 * time.Millisecond) // the two are asked about; if not yet, they find it stopping
	s.worker.cancel()                  // what Close does first; connections live on for a moment
	for range cap(answers) {
		if err := <-answers; !wire.Unreached(err) {
			t.Errorf("%v, want nobody there", err)
		}
	}
}

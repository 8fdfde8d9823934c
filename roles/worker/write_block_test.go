package worker

import (
	"bytes"
	"testing"

	"goosefs/internal/wire"
	"goosefs/internal/wire/lane"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// What protobuf makes of a request is received as it was, in whatever pieces it comes, and a buffer is given back once.
func TestWriteFrames(t *testing.T) {
	flush := &pb.WriteRequestCommand{Flush: proto.Bool(true)}
	requests := []*pb.WriteRequest{{}, {Value: &pb.WriteRequest_Command{Command: flush}}, {Value: &pb.WriteRequest_Chunk{Chunk: &pb.Chunk{}}}}
	for _, n := range []int64{0, 1, 5, 127, 128, 5000, 16383, 16384, wire.MaxFrame, wire.MaxFrame + 1} {
		requests = append(requests, &pb.WriteRequest{Value: &pb.WriteRequest_Chunk{Chunk: &pb.Chunk{Data: randomBytes(n)}}})
	}
	later := &pb.WriteRequest{Value: &pb.WriteRequest_Chunk{Chunk: &pb.Chunk{Data: randomBytes(300)}}}
	later.ProtoReflect().SetUnknown([]byte{15<<3 | 2, 1, 'x'}) // a field that this version does not know
	for _, want := range append(requests, later) {
		message, err := proto.Marshal(want)
		if err != nil {
			t.Fatal(err)
		}
		for _, piece := range []int{3, 16 << 10} {
			var pieces mem.BufferSlice
			for rest := message; len(rest) > 0; rest = rest[min(piece, len(rest)):] {
				pieces = append(pieces, mem.SliceBuffer(rest[:min(piece, len(rest))]))
			}
			pool := new(poisoned)
			got := writeFrame{pool: pool}
			if err := lane.NewCodec().Unmarshal(pieces, &got); err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(got.data, want.GetChunk().GetData()) || !proto.Equal(got.command, want.GetCommand()) {
				t.Errorf("%d bytes of data became %d, the command %v became %v", len(want.GetChunk().GetData()), len(got.data), want.GetCommand(), got.command)
			}
			got.free()
			got.free()
			if out := pool.out.Load(); out != 0 {
				t.Errorf("%d bytes: %d buffers are out", len(message), out)
			}
		}
	}
	for _, bad := range [][]byte{{0x12}, {0x12, 0xff}, {0x12, 5, 0x0a, 9, 1, 2}, bytes.Repeat([]byte{0xff}, 100)} {
		if err := lane.NewCodec().Unmarshal(mem.BufferSlice{mem.SliceBuffer(bad)}, &writeFrame{pool: new(poisoned)}); err == nil {
			t.Errorf("%x was taken for a request", bad)
		}
	}
}

package client

import (
	"bytes"
	"testing"

	"goosefs/internal/client/reader"
	"goosefs/internal/wire/lane"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// A frame takes what protobuf takes, however the message is cut into buffers, and refuses what protobuf refuses.
func FuzzFrames(f *testing.F) {
	for _, data := range [][]byte{nil, {1}, bytes.Repeat([]byte{7}, 300), bytes.Repeat([]byte{9}, 70_000)} {
		message, err := proto.Marshal(&pb.ReadResponse{Chunk: &pb.Chunk{Data: data}})
		if err != nil {
			f.Fatal(err)
		}
		f.Add(message, 5)
		f.Add(append(message, 16, 1), 100)                 // a field of a later version
		f.Add(append(bytes.Clone(message), message...), 1) // the chunk twice: the later counts
		f.Add(message[:len(message)/2], 3)                 // cut off
	}
	f.Add([]byte{10, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f, 10}, 2)
	f.Add([]byte{10, 6, 10, 9, 'a', 'b', 'c', 'd'}, 2) // the inner length goes beyond the outer
	f.Fuzz(func(t *testing.T, message []byte, cut int) {
		var want pb.ReadResponse
		wantErr := proto.Unmarshal(message, &want)
		var slices mem.BufferSlice
		cut = max(1, cut%1000)
		for rest := message; len(rest) > 0; rest = rest[min(cut, len(rest)):] {
			slices = append(slices, mem.SliceBuffer(rest[:min(cut, len(rest))]))
		}
		buf := make([]byte, 100_000)
		f := frame{Sink: new(reader.Slice(buf))}
		if err := lane.NewCodec().Unmarshal(slices, &f); err != nil {
			t.Fatal(err)
		}
		if got := buf[:len(buf)-f.Missing()]; (f.err != nil) != (wantErr != nil) || f.err == nil && !bytes.Equal(got, want.GetChunk().GetData()) {
			t.Fatalf("%x: %d bytes, %v; want %d, %v", message[:min(20, len(message))], len(got), f.err, len(want.GetChunk().GetData()), wantErr)
		}
		if n := len(want.GetChunk().GetData()); wantErr == nil && n > 0 {
			f := frame{Sink: new(reader.Slice(buf[:n-1]))}
			if err := lane.NewCodec().Unmarshal(slices, &f); err != nil || f.err != errTooMuch || f.Missing() != n-1 {
				t.Fatalf("%d bytes into %d: %v, %v", n, n-1, err, f.err)
			}
		}
	})
}

// What is written is on the wire what protobuf makes of it.
func TestWriteFrames(t *testing.T) {
	for _, n := range []int{1, 127, 128, 16383, 16384, 1 << 20} {
		data := bytes.Repeat([]byte{7}, n)
		want, err := proto.Marshal(&pb.WriteRequest{Value: &pb.WriteRequest_Chunk{Chunk: &pb.Chunk{Data: data}}})
		if err != nil {
			t.Fatal(err)
		}
		got, err := lane.NewCodec().Marshal(lane.Chunk{In: lane.WriteRequest, Data: mem.SliceBuffer(data)})
		if err != nil || !bytes.Equal(got.Materialize(), want) {
			t.Errorf("%d bytes: a message of %d bytes, %v; want %d", n, got.Len(), err, len(want))
		}
	}
}

package client

import (
	"testing"

	"goosefs/internal/client/reader"
	"goosefs/internal/wire"
	"goosefs/internal/wire/lane"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// BenchmarkFrame is what a client does with a message of 1 MiB, in buffers as gRPC receives them.
func BenchmarkFrame(b *testing.B) {
	message, err := proto.Marshal(&pb.ReadResponse{Chunk: &pb.Chunk{Data: make([]byte, wire.MaxFrame)}})
	if err != nil {
		b.Fatal(err)
	}
	pool := new(wire.Buffers)
	codec := lane.NewCodec()
	p := make([]byte, wire.MaxFrame)
	receive := func() (data mem.BufferSlice) {
		for rest := message; len(rest) > 0; rest = rest[min(16<<10, len(rest)):] {
			buf := pool.Get(min(16<<10, len(rest)))
			copy(*buf, rest)
			data = append(data, mem.NewBuffer(buf, pool))
		}
		return data
	}
	b.Run("filling", func(b *testing.B) {
		b.SetBytes(wire.MaxFrame)
		b.ReportAllocs()
		data := receive()
		for b.Loop() {
			f := frame{Sink: new(reader.Slice(p))}
			if err := codec.Unmarshal(data, &f); err != nil || f.err != nil {
				b.Fatal(err, f.err)
			}
		}
	})
}

package worker

import (
	"io"

	"goosefs/internal/wire/lane"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// writeFrame is a [pb.WriteRequest] as the codec of a worker receives it: its data has a buffer of the pool, which free gives back.
type writeFrame struct {
	pool    mem.BufferPool
	command *pb.WriteRequestCommand
	data    []byte
	buf     *[]byte
}

func (f *writeFrame) free() {
	if f.buf != nil {
		f.pool.Put(f.buf)
	}
	f.command, f.data, f.buf = nil, nil, nil
}

// Decode implements [lane.Decoder].
func (f *writeFrame) Decode(message mem.BufferSlice) error {
	r := message.Reader()
	defer r.Close()
	if lane.SkipToData(r, lane.WriteRequest) {
		f.buf = f.pool.Get(r.Remaining())
		f.data = *f.buf
		_, err := io.ReadFull(r, f.data)
		return err
	}
	var req pb.WriteRequest // a command, an empty chunk, or one from a later version
	if err := proto.Unmarshal(message.Materialize(), &req); err != nil {
		return err
	}
	f.command, f.data = req.GetCommand(), req.GetChunk().GetData()
	return nil
}

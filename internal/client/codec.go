package client

import (
	"errors"

	"goosefs/internal/client/reader"
	"goosefs/internal/wire/lane"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// frame is the answer of a block stream as a reader takes it: the bytes of a [pb.ReadResponse] go where they are wanted,
// without a copy of their own in between.
type frame struct {
	reader.Sink       // also the [lane.Sink]
	err         error // of the worker's making: gRPC would call it ours
}

var errTooMuch = errors.New("the worker sent more bytes than requested")

// Decode implements [lane.Decoder].
func (f *frame) Decode(data mem.BufferSlice) error {
	f.err = f.decode(data)
	return nil
}

func (f *frame) decode(data mem.BufferSlice) error {
	r := data.Reader()
	defer r.Close()
	if !lane.SkipToData(r, lane.ReadResponse) { // not just a chunk of data: empty, or from a later version
		var resp pb.ReadResponse
		if err := proto.Unmarshal(data.Materialize(), &resp); err != nil {
			return err
		}
		data = mem.BufferSlice{mem.SliceBuffer(resp.GetChunk().GetData())}
		r.Reset(data)
	}
	if r.Remaining() > f.Missing() {
		return errTooMuch
	}
	return f.Fill(r, r.Remaining())
}

package client

import (
	"encoding/binary"
	"errors"

	"goosefs/client/internal/reader"
	"goosefs/wire/pb"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// frame is the answer of a block stream as a reader takes it: the bytes of a [pb.ReadResponse] go where they are wanted,
// without a copy of their own in between.
type frame struct {
	reader.Sink       // also the [lane.Sink]
	err         error // of the worker's making: gRPC would call it ours
}

var errTooMuch = errors.New("the worker sent more bytes than requested")

// writeFrame is a [pb.WriteRequest] with a chunk of data as it is sent. The codec takes the data's reference over.
type writeFrame struct{ data mem.Buffer }

// frames is the codec of block streams: gRPC's own, but for frames.
type frames struct{ encoding.CodecV2 }

func newFrames() frames { return frames{encoding.GetCodecV2("proto")} }

// Marshal implements [encoding.CodecV2].
func (c frames) Marshal(v any) (mem.BufferSlice, error) {
	f, ok := v.(writeFrame)
	if !ok {
		return c.CodecV2.Marshal(v)
	}
	n := uint64(f.data.Len())
	inner := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.BytesType), n) // the data of the chunk, which is field 2
	head := protowire.AppendVarint(protowire.AppendTag(nil, 2, protowire.BytesType), uint64(len(inner))+n)
	return mem.BufferSlice{mem.SliceBuffer(append(head, inner...)), f.data}, nil
}

// Unmarshal implements [encoding.CodecV2].
func (c frames) Unmarshal(data mem.BufferSlice, v any) error {
	f, ok := v.(*frame)
	if !ok {
		return c.CodecV2.Unmarshal(data, v)
	}
	f.err = f.decode(data)
	return nil
}

func (f *frame) decode(data mem.BufferSlice) error {
	r := data.Reader()
	defer r.Close()
	if chunk := enterField1(r); !chunk || !enterField1(r) { // not just a chunk of data: empty, or from a later version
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

// enterField1 reads the tag and the length of a field 1 that holds bytes or a message. It is true if that is all there is.
func enterField1(r *mem.Reader) bool {
	const bytesField1 = 1<<3 | 2
	if tag, err := r.ReadByte(); err != nil || tag != bytesField1 {
		return false
	}
	length, err := binary.ReadUvarint(r)
	return err == nil && length == uint64(r.Remaining())
}

package lane

import (
	"encoding/binary"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
)

// FORMERLY Package blockcodec encodes the bytes of blocks for gRPC and for lanes. It does not copy the data that it sends, and lets a receiver copy it once.

// The numbers of the field that has the chunk, and of the data in that.
const (
	ReadResponse protowire.Number = 1
	WriteRequest protowire.Number = 2
	dataField    protowire.Number = 1
)

// Chunk is a message that is only data. Sending it takes over the reference, which is freed after Send has returned.
type Chunk struct {
	In   protowire.Number
	Data mem.Buffer
}

// Decoder is a message that decodes itself.
type Decoder interface {
	Decode(message mem.BufferSlice) error
}

type codec struct{ encoding.CodecV2 }

// NewCodec returns the codec. Other messages than a [Chunk] or a [Decoder] go to gRPC's own.
func NewCodec() encoding.CodecV2 { return codec{encoding.GetCodecV2(proto.Name)} }

func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	chunk, ok := v.(Chunk)
	if !ok {
		return c.CodecV2.Marshal(v)
	}
	inner := fieldHead(dataField, chunk.Data.Len())
	return mem.BufferSlice{mem.SliceBuffer(append(fieldHead(chunk.In, len(inner)+chunk.Data.Len()), inner...)), chunk.Data}, nil
}

func fieldHead(field protowire.Number, length int) []byte {
	return protowire.AppendVarint(protowire.AppendTag(nil, field, protowire.BytesType), uint64(length))
}

func (c codec) Unmarshal(message mem.BufferSlice, v any) error {
	if d, ok := v.(Decoder); ok {
		return d.Decode(message)
	}
	return c.CodecV2.Unmarshal(message, v)
}

// SkipToData reports whether a message is a [Chunk]. If so, only its data is left in r.
func SkipToData(r *mem.Reader, in protowire.Number) bool {
	for _, field := range []protowire.Number{in, dataField} {
		if tag, err := r.ReadByte(); err != nil || uint64(tag) != protowire.EncodeTag(field, protowire.BytesType) {
			return false
		}
		if length, err := binary.ReadUvarint(r); err != nil || length != uint64(r.Remaining()) {
			return false
		}
	}
	return true
}

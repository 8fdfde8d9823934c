// Package lane carries block reads over plain connections beside gRPC, at a third of its cost in processor time.
//
// A lane is a connection to the worker's gRPC port, by the same network and with the same TLS, that begins with another preface. It serves
// one ReadBlock call at a time, so the caller's goroutine writes the request and reads the bytes itself, without multiplexing, flow
// control or intermediate copies. The call passes the interceptors of both ends, so it is authenticated, checked, limited and counted as
// any other. A call for which no lane is free goes by gRPC, as do all calls to a server that has none.
//
//	client  the preface, then for each call a frame with its metadata and its request
//	server  any HTTP/2 frames that gRPC has sent unasked, the preface, then for each call frames of data. If those do not add up to the
//	        requested length, a frame with a status follows. An empty frame of data says that the server is still at work
//
// A frame is its length in four bytes, big-endian, and so many bytes. The highest bit of the length marks a status. The next one
// marks the checksums of a [FileRange], whose bytes follow. After a mismatch the client asks for none for a while.
//
// The package also has the codec by which gRPC carries the same bytes ([NewCodec]), and its [Buffers].
package lane

import (
	"cmp"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	grpcproto "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

const (
	preface   = "GOOSEFS BLOCK LANE 1\r\n\r\n" // as long as that of HTTP/2
	method    = pb.BlockWorker_ReadBlock_FullMethodName
	checksKey = "goosefs-checks" // in the metadata of a call whose client checks checksums

	headSize     = 4
	statusBit    = 1 << 31
	checksumsBit = 1 << 30
	mostMessage  = 64 << 10 // bytes of a request or a status

	handshakeWait = 5 * time.Second
	clientIdle    = 30 * time.Second // a lane is not used after so long a pause, so that it is never one that the server is closing
	serverIdle    = 4 * clientIdle
)

var errMalformed = errors.New("malformed frame on a lane")

func readHead(r io.Reader, buf *[headSize]byte) (n int, kind uint32, err error) {
	if _, err := io.ReadFull(r, buf[:]); err != nil {
		return 0, 0, err
	}
	head := binary.BigEndian.Uint32(buf[:])
	return int(head % checksumsBit), head & (statusBit | checksumsBit), nil
}

func readMessage(r io.Reader, n int) ([]byte, error) {
	if n > mostMessage {
		return nil, errMalformed
	}
	message := make([]byte, n)
	_, err := io.ReadFull(r, message)
	return message, err
}

// appendCall appends the frame of a call: its metadata as keys and values, an empty key, and the request.
func appendCall(b []byte, req *pb.ReadRequest, all ...metadata.MD) ([]byte, error) {
	b = append(b, make([]byte, headSize)...)
	start := len(b)
	for _, md := range all {
		for key, values := range md {
			for _, value := range values {
				b = protowire.AppendString(protowire.AppendString(b, key), value)
			}
		}
	}
	b, err := proto.MarshalOptions{}.MarshalAppend(protowire.AppendString(b, ""), req)
	if err != nil {
		return nil, err
	}
	binary.BigEndian.PutUint32(b[start-headSize:], uint32(len(b)-start))
	return b, nil
}

func parseCall(b []byte) (metadata.MD, *pb.ReadRequest, error) {
	md := metadata.MD{}
	for {
		key, n := protowire.ConsumeString(b)
		if n < 0 {
			return nil, nil, errMalformed
		}
		if b = b[n:]; key == "" {
			req := &pb.ReadRequest{}
			return md, req, proto.Unmarshal(b, req)
		}
		value, n := protowire.ConsumeString(b)
		if n < 0 {
			return nil, nil, errMalformed
		}
		b = b[n:]
		md.Append(key, value)
	}
}

// The codec encodes the bytes of blocks for gRPC and for lanes. It does not copy the data that it sends, and lets a receiver copy it once.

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
func NewCodec() encoding.CodecV2 { return codec{encoding.GetCodecV2(grpcproto.Name)} }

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

// CheckedSize is how many bytes one checksum covers.
const CheckedSize = 64 << 10

// ErrMismatch says that a [FileRange] came wrong or incomplete.
var ErrMismatch = status.Error(codes.Unavailable, "bytes from the worker do not match their checksums")

// FileRange is a message that its sender never reads: stored CRC-32Cs, and then their bytes by sendfile. The receiver checks them.
type FileRange struct {
	File *os.File
	Off  int64
	Sums []uint32
}

// Len is the length of the range.
func (r FileRange) Len() int64 { return int64(len(r.Sums)) * CheckedSize }

// Send passes the encoded checksums to head, and then sends the bytes. After an error the connection is of no use.
func (r FileRange) Send(conn syscall.Conn, head func(sums []byte) error) error {
	sums, _ := binary.Append(nil, binary.BigEndian, r.Sums) // their size is fixed
	raw, err := conn.SyscallConn()
	if err = cmp.Or(err, head(sums)); err != nil {
		return err
	}
	left := int(r.Len())
	closed := raw.Write(func(socket uintptr) bool {
		for n := 1; left > 0 && (n > 0 || err == syscall.EINTR); left -= max(n, 0) {
			n, err = syscall.Sendfile(int(socket), int(r.File.Fd()), &r.Off, left)
		}
		return err != syscall.EAGAIN
	})
	if left > 0 {
		return cmp.Or(closed, err, io.ErrShortWrite)
	}
	return nil
}

// Checked returns a reader of the n bytes that follow encoded checksums. It gives none that does not match, and must not be asked for more.
func Checked(conn io.Reader, sums []byte) (r io.Reader, n int) {
	return &checkedReader{conn: conn, sums: sums}, len(sums) / crc32.Size * CheckedSize
}

type checkedReader struct {
	conn       io.Reader
	sums, rest []byte // rest is checked, and was not read yet
}

func (r *checkedReader) Read(p []byte) (n int, err error) {
	if len(r.rest) == 0 && len(p) < CheckedSize {
		whole := make([]byte, CheckedSize)
		n, err = r.Read(whole)
		r.rest = whole[:n]
	}
	if len(r.rest) > 0 || err != nil {
		n = copy(p, r.rest)
		r.rest = r.rest[n:]
		return n, err
	}
	n, err = io.ReadFull(r.conn, p[:CheckedSize])
	if err != nil || crc32.Checksum(p[:n], crc32.MakeTable(crc32.Castagnoli)) != binary.BigEndian.Uint32(r.sums) {
		return 0, ErrMismatch
	}
	r.sums = r.sums[crc32.Size:]
	return n, nil
}

// Buffers are the buffers of frames, and how many bytes of them streams hold: gRPC has those until the client takes them,
// which may be never, and after the call's handler has returned.
type Buffers struct {
	mem.BufferPool
	budget int64
	held   atomic.Int64 // of buffers that are large enough to matter
}

// NewBuffers returns an empty pool whose frames shrink as streams come to hold budget bytes.
func NewBuffers(budget int64) *Buffers {
	return &Buffers{BufferPool: new(wire.Buffers), budget: budget}
}

// Lend gives a buffer for the next frame of a stream, of n bytes at most, and the pool that it is to go back to. gRPC does not
// give back all buffers of a client that leaves: those are held no more when they are garbage.
func (b *Buffers) Lend(n int64) (*[]byte, mem.BufferPool) {
	buf := b.Get(int(min(n, frameMost(b.held.Load(), b.budget))))
	if cap(*buf) < smallestCounted {
		return buf, b
	}
	l := &lease{BufferPool: b.BufferPool, held: &b.held}
	l.held.Add(int64(cap(*buf)))
	l.lost = runtime.AddCleanup(l, func(n int64) { b.held.Add(-n) }, int64(cap(*buf)))
	return buf, l
}

const smallestCounted = 64 << 10

// lease is the pool of one buffer that is held.
type lease struct {
	mem.BufferPool
	held *atomic.Int64
	lost runtime.Cleanup
}

// Put implements [mem.BufferPool].
func (l *lease) Put(buf *[]byte) {
	l.lost.Stop()
	l.held.Add(-int64(cap(*buf)))
	l.BufferPool.Put(buf)
}

// frameMost has frames be smaller while many bytes of them are held: a stream gets on with one whose client takes it, and one whose
// client does not take it holds two or three for as long as it likes.
func frameMost(held, budget int64) int64 {
	switch {
	case held < budget/2:
		return wire.MaxFrame
	case held < budget/4*3:
		return wire.MaxFrame / 4
	}
	return wire.MaxFrame / 16
}

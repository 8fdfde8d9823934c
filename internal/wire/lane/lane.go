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
	"encoding/binary"
	"errors"
	"io"
	"time"

	"goosefs/internal/wire/pb"

	"google.golang.org/grpc/metadata"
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

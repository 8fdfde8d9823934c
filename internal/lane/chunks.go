package lane

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"io"
	"os"
	"syscall"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	chunkSize = 64 << 10
	chunksKey = "goosefs-checks-chunks" // in the metadata of a call whose client takes [Chunks]
)

// ErrChunks says that [Chunks] came wrong or incomplete. The caller asks again: for a while, the server then checks the bytes itself.
var ErrChunks = status.Error(codes.Unavailable, "bytes from the worker do not match their checksums")

// Chunks is a message of a server that goes by sendfile: for each CRC-32C, 64 KiB of a file. The client checks them.
type Chunks struct {
	File *os.File
	Off  int64
	Sums []uint32
}

type takesChunks struct{}

// TakesChunks reports whether a call can be answered with [Chunks]. With TLS it cannot.
func TakesChunks(call context.Context) bool { return call.Value(takesChunks{}) != nil }

func (c *serverStream) sendChunks(m Chunks) error {
	sums, _ := binary.Append(nil, binary.BigEndian, m.Sums)
	left := len(m.Sums) * chunkSize
	c.left -= int64(left)
	if raw, err := c.conn.(syscall.Conn).SyscallConn(); err == nil && c.write(sums, chunksBit) == nil {
		_ = raw.Write(func(socket uintptr) bool { // a failure leaves bytes
			for n := 1; left > 0 && (n > 0 || err == syscall.EINTR); left -= max(n, 0) {
				n, err = syscall.Sendfile(int(socket), int(m.File.Fd()), &m.Off, left)
			}
			return err != syscall.EAGAIN
		})
	}
	if left > 0 {
		c.end()
		return io.ErrShortWrite
	}
	return nil
}

// chunkReader returns only bytes that match their checksums. It is not asked for more than those cover.
type chunkReader struct {
	conn       io.Reader
	sums, rest []byte // rest is of a chunk that was read in part
}

func (r *chunkReader) Read(p []byte) (n int, err error) {
	if len(r.rest) == 0 && len(p) < chunkSize {
		whole := make([]byte, chunkSize)
		n, err = r.Read(whole)
		r.rest = whole[:n]
	}
	if len(r.rest) > 0 || err != nil {
		n = copy(p, r.rest)
		r.rest = r.rest[n:]
		return n, err
	}
	if n, err = io.ReadFull(r.conn, p[:chunkSize]); err != nil || crc32.Checksum(p[:n], crc32.MakeTable(crc32.Castagnoli)) != binary.BigEndian.Uint32(r.sums) {
		return 0, ErrChunks
	}
	r.sums = r.sums[crc32.Size:]
	return n, nil
}

package lane

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"io"
	"os"
	"syscall"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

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

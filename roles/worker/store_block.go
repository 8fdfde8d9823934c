package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

// storeStep is how many bytes are read at once: they stay in the processor's cache for the checksum and the write.
const storeStep = 256 << 10

// storeBlock is WriteBlock for a client on this host that lends the file which has the bytes. It reads them even if the cache adopts the
// file, so that damage on the writer's disk fails the write instead of losing an acknowledged file.
func (w *Worker) storeBlock(conn *net.UnixConn, req *clusterpb.StoreBlock, from *os.File) error {
	if st, err := from.Stat(); err != nil || !st.Mode().IsRegular() || req.GetWorkerId() != w.ID() {
		return fmt.Errorf("block %d came without a regular file, or is for another worker", req.GetBlockId())
	}
	if !w.activeWrites.begin() {
		return errStopping
	}
	defer w.activeWrites.end()
	var adopt *os.File
	if req.GetImmutable() && req.GetOffset() == 0 {
		adopt = from
	}
	return w.writeBlock(w.ctx, req.GetBlockId(), req.GetLength(), adopt, func(ctx context.Context, to sink) error {
		checked := &checkingWriter{to: to, off: req.GetOffset(), end: req.GetOffset() + req.GetLength(), sums: req.GetChecksums()}
		buf := w.frames.Get(storeStep)
		defer w.frames.Put(buf)
		n, err := io.CopyBuffer(checked, io.NewSectionReader(from, req.GetOffset(), req.GetLength()), *buf)
		if err != nil {
			return err
		}
		if n != req.GetLength() {
			return io.ErrUnexpectedEOF
		}
		if wire.HungUp(conn) {
			return errors.New("the client stopped waiting, and may have changed the bytes")
		}
		return to.commit(ctx)
	})
}

// checkingWriter compares the bytes of a lent file with the checksums that its writer made.
type checkingWriter struct {
	to       io.Writer
	off, end int64    // in the file
	sums     []uint32 // of the piece at off, and those that follow; 0: not known
	crc      uint32   // of that piece up to off
}

func (c *checkingWriter) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0 && len(c.sums) > 0; {
		part := rest[:min(int64(len(rest)), client.ChecksumPiece-c.off%client.ChecksumPiece)]
		c.crc, c.off, rest = client.Checksum(c.crc, part), c.off+int64(len(part)), rest[len(part):]
		if c.off%client.ChecksumPiece != 0 && c.off != c.end {
			continue
		}
		if want := c.sums[0]; want != 0 && want != c.crc {
			return 0, fmt.Errorf("the lent file has other bytes before %d than were written: %w", c.off, syscall.EIO)
		}
		c.crc, c.sums = 0, c.sums[1:]
	}
	return c.to.Write(p)
}

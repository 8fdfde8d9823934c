package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"

	"goosefs/wire"
	"goosefs/wire/clusterpb"
)

// storeStep is how many bytes are copied at once: they stay in the processor's cache for the checksum and the write.
const storeStep = 256 << 10

// storeBlock is WriteBlock for a client on this host that lends the file which has the bytes.
func (w *Worker) storeBlock(conn *net.UnixConn, req *clusterpb.StoreBlock, from *os.File) error {
	if st, err := from.Stat(); err != nil || !st.Mode().IsRegular() || req.GetWorkerId() != w.ID() {
		return fmt.Errorf("block %d came without a regular file, or is for another worker", req.GetBlockId())
	}
	return w.writeBlock(w.ctx, req.GetBlockId(), req.GetLength(), func(ctx context.Context, to sink) error {
		n, err := io.CopyBuffer(to, io.NewSectionReader(from, req.GetOffset(), req.GetLength()), make([]byte, storeStep))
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

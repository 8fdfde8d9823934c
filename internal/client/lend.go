package client

import (
	"os"
	"sync"
	"sync/atomic"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"golang.org/x/sync/errgroup"
)

// A writer that has its bytes in a file lends the descriptor to a worker on this host, which adopts it or copies whole blocks from it.
// Further copies are streamed at the same time. What workers do not take is missing when the writer is closed, see restore.go.

// lentAtOnce is how many blocks are under way: the disk writes one while the worker commits the other.
const lentAtOnce = 2

type lentBlocks struct {
	copying errgroup.Group
	begun   bool
	failed  atomic.Bool
}

// CanLend says whether the next block can be written by [Writer.LendBlock].
func (w *Writer) CanLend() bool {
	if w.source == nil || w.length%w.info.BlockSize != 0 || w.kind.through() || w.lent.failed.Load() {
		return false
	}
	keeper, found := nearKeeper(w.fs.workers.here(w.ctx), w.info.ID)
	return found && !w.fs.workers.failedLately(keeper)
}

// lentChecksums is how many checksums fit into one request.
const lentChecksums = 1024

// LentBlock is a whole block, or the end of a file, in a local file.
type LentBlock struct {
	File           *os.File // nil: the block is streamed when the writer is closed
	Offset, Length int64    // in File

	// Checksums are those of the bytes, cut at each multiple of [ChecksumPiece] of the file. 0 is one that is not known. The worker does not
	// take a block that has other bytes.
	Checksums []uint32

	// Immutable promises that File is never changed again, even if the write fails. If it holds only this block, the worker may then keep
	// it by a hard link instead of copying it.
	Immutable bool
}

// LendBlock writes the next block. It closes the file when the worker has answered.
func (w *Writer) LendBlock(b LentBlock) {
	if !w.lent.begun {
		w.lent.begun = true
		w.lent.copying.SetLimit(lentAtOnce)
	}
	block := &writtenBlock{id: wire.BlockID(w.info.ID, w.length/w.info.BlockSize)}
	if at, found := nearKeeper(w.fs.workers.here(w.ctx), w.info.ID); found && b.File != nil {
		block.at = []Location{at}
		req := &clusterpb.HandoutRequest{Store: &clusterpb.StoreBlock{BlockId: block.id, Offset: b.Offset, Length: b.Length, WorkerId: at.WorkerID, Immutable: b.Immutable}}
		req.ClusterId, req.Store.Checksums = w.info.ClusterID, b.Checksums[:min(len(b.Checksums), lentChecksums)]
		source, from := w.source, w.length
		w.lent.copying.Go(func() error {
			var further sync.WaitGroup
			defer further.Wait()
			if w.wantedCopies() > 1 && source != nil {
				further.Go(func() {
					block.at, _ = w.addCopies(block.id, b.Length, block.at, func(write func([]byte) error) error {
						return repeatFrom(source, from, from+b.Length, write)
					})
				})
			}
			if reply, _, err := w.fs.sockets.request(w.ctx, at.Socket, w.fs.cfg.StreamTimeout, req, b.File); !reply.GetStored() {
				w.fs.cfg.Log.Debug("the worker on this host did not copy a block", "path", w.info.Path, "reason", reply.GetRefused(), "err", err)
				w.lent.failed.Store(true)
			}
			return b.File.Close()
		})
	} else {
		w.lent.failed.Store(true)
		_ = b.File.Close()
	}
	w.blocks = append(w.blocks, block)
	w.length += b.Length
}

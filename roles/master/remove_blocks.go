package master

import (
	"context"
	"fmt"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
)

// RemoveBlocks drops blocks of a file whose writing is given up; the file stays, and is not complete. Blocks that nobody
// has are no mistake. Those of a complete file that is nowhere else are refused: remove the file.
func (s *fileService) RemoveBlocks(ctx context.Context, req *pb.RemoveBlocksPRequest) (*pb.RemoveBlocksPResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	if err := s.retire(ctx, req.GetBlockIds()); err != nil { // first, so that nobody publishes them after the following checks
		return nil, err
	}
	for _, block := range req.GetBlockIds() {
		if block <= 0 {
			return nil, metastore.PathError("remove", fmt.Sprint("block ", block), syscall.EINVAL)
		}
		n, p, err := s.core.Store.Get(wire.FileID(block))
		if metastore.ErrnoOf(err) == syscall.ENOENT && stillNeeded(s.core, wire.FileID(block)) {
			return nil, &metastore.Error{Text: fmt.Sprintf("Cannot remove block %d: a file still needs it", block), Err: metastore.PathError("remove", fmt.Sprint("block ", block), syscall.EBUSY)}
		}
		if metastore.ErrnoOf(err) == syscall.ENOENT {
			continue
		}
		if err != nil {
			return nil, err
		}
		if n.Completed && n.Persistence != metastore.Persisted {
			return nil, &metastore.Error{
				Text: fmt.Sprintf("Cannot remove block %d: it belongs to %s, which is complete and stored only in the cache", block, p),
				Err:  metastore.PathError("remove", p, syscall.EBUSY),
			}
		}
	}
	err := s.core.Workers.RunOnAll(ctx, &clusterpb.WorkerOrders{FreeBlocks: req.GetBlockIds()})
	return &pb.RemoveBlocksPResponse{}, err
}

// retire ends the reservations of the ids of some blocks. Otherwise a worker that is away would keep its share for a day.
func (s *fileService) retire(ctx context.Context, blocks []int64) error {
	for _, block := range blocks {
		if id := wire.FileID(block); block > 0 && s.core.Store.Reserved(id) {
			if _, err := s.core.ProposeReserved(ctx, metastore.RetireID{Header: s.core.Header(), ID: id}); err != nil {
				return err
			}
		}
	}
	return nil
}

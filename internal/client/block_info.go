package client

import (
	"context"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

// BlockInfo is what the masters know of a block.
type BlockInfo struct {
	Block
	File    int64
	Path    string // of the file
	Holders []BlockHolder
}

// BlockHolder is a worker that holds bytes of a block, or did when it was last heard of.
type BlockHolder struct {
	WorkerID    int64
	Host        string
	Port        int
	Live        bool
	Bytes       int64
	LastContact time.Duration // ago
	Near        bool          // it is a near copy
}

// BlockInfo tells which file a block belongs to, and which workers hold it.
func (f *FS) BlockInfo(ctx context.Context, id int64) (BlockInfo, error) {
	source, err := f.Source(ctx, wire.FileID(id))
	if err != nil {
		return BlockInfo{}, err
	}
	where, err := clusterpb.NewWorkersClient(f.toLeader("block", source.GetPath())).Whereabouts(ctx, &clusterpb.WhereaboutsRequest{BlockId: id})
	if err != nil {
		return BlockInfo{}, err
	}
	file := Info{ID: source.GetFileId(), Length: source.GetLength(), BlockSize: source.GetBlockSize()}
	b := BlockInfo{Block: file.Block(wire.BlockIndex(id)), File: file.ID, Path: source.GetPath()}
	for _, h := range where.GetHolders() {
		b.Holders = append(b.Holders, BlockHolder{
			WorkerID: h.GetWorkerId(), Host: h.GetHost(), Port: int(h.GetRpcPort()), Live: h.GetLive(), Bytes: h.GetBytes(),
			LastContact: time.Duration(h.GetLastContactMs()) * time.Millisecond, Near: h.GetNear(),
		})
	}
	return b, nil
}

package worker

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

const (
	relaysAtOnce = 32               // each may hold what the other worker sent and the client does not take: 16 MiB at most
	relayTurn    = 30 * time.Second // how long one waits for its turn; a client waits for minutes
)

// missingBlock is the error for a block that is neither on this worker nor in the under file system. Another worker may
// have it.
type missingBlock struct {
	*readError
	src   *source
	index int64 // of the block
}

func notHere(src *source, index int64) error {
	err := readErrorf(src.GetPath(), syscall.ENODATA, "block %d of %s is not on this worker, and the file is not in the under file system: no known worker has it. "+
		"Its copy is damaged, or its worker is away", index, src.GetPath())
	return &missingBlock{err.(*readError), src, index}
}

// relay forwards a read to a worker that has the block. Official clients ask only the worker that they compute or that the
// masters named earlier. Nothing is cached here. A forwarded read is not forwarded again.
func (s *blockService) relay(stream readStream, req *pb.ReadRequest, missing *missingBlock, sent int64) error {
	ctx := stream.Context()
	if wire.Relayed(ctx) {
		return missing
	}
	turn, cancel := context.WithTimeout(ctx, relayTurn)
	defer cancel()
	if s.relays.Acquire(turn, 1) != nil {
		return readErrorf(missing.src.GetPath(), syscall.ENODATA, "block %d of %s is on another worker, and this worker is already forwarding %d reads", missing.index, missing.src.GetPath(), relaysAtOnce)
	}
	defer s.relays.Release(1)
	where, err := s.masters.BlockLocations(ctx, req.GetBlockId())
	if err != nil {
		s.log.Debug("cannot ask the master which workers have a block", "path", missing.src.GetPath(), "block", missing.index, "err", err)
		return missing
	}
	whole := min(missing.src.GetBlockSize(), missing.src.GetLength()-missing.index*missing.src.GetBlockSize())
	off, n := within(whole, req.GetOffset(), req.GetLength())
	var failed error
	for _, holder := range where.GetHolders() {
		if !holder.GetLive() || holder.GetWorkerId() == s.ID() || holder.GetBytes() != whole {
			continue
		}
		got, err := s.relayFrom(stream, req, holder, off+sent, n-sent)
		if sent += got; err == nil || ctx.Err() != nil {
			return err
		}
		s.log.Debug("cannot forward a read to another worker", "path", missing.src.GetPath(), "block", missing.index, "worker", addressOf(holder), "err", err)
		failed = fmt.Errorf("worker %s has it but cannot send it: %w", addressOf(holder), err)
	}
	return missing.explain(where, failed)
}

// relayFrom reads the given range of the block from another worker. The block has all of it.
func (s *blockService) relayFrom(stream readStream, req *pb.ReadRequest, holder *clusterpb.BlockHolder, off, length int64) (n int64, err error) {
	ask := &pb.ReadRequest{
		BlockId: req.BlockId, Offset: &off, Length: &length,
		ChunkSize: proto.Int64(wire.MaxFrame), PositionShort: req.PositionShort, PrefetchWindow: req.PrefetchWindow,
	}
	from := client.Location{WorkerID: holder.GetWorkerId(), Host: holder.GetHost(), Port: int(holder.GetRpcPort())}
	err = s.masters.ForwardRead(stream.Context(), from, ask, func(data mem.Buffer) error {
		size := int64(data.Len())
		if err := sendFrames(stream, data, req.GetChunkSize()); err != nil {
			return err
		}
		n += size
		return nil
	})
	return n, err
}

func addressOf(h *clusterpb.BlockHolder) string {
	return wire.HostPort(h.GetHost(), int(h.GetRpcPort()))
}

// explain returns the error for a reader when no other worker could help. A lost block is a permanent error; the others may
// go away.
func (a *missingBlock) explain(where *clusterpb.BlockWhereabouts, failed error) error {
	block, gone := fmt.Sprintf("block %d of %s", a.index, a.src.GetPath()), ""
	for _, h := range where.GetHolders() {
		if !h.GetLive() {
			gone = fmt.Sprintf("%s was last heard of %v ago", addressOf(h), (time.Duration(h.GetLastContactMs()) * time.Millisecond).Round(time.Second))
			break
		}
	}
	const only = "the file is not in the under file system"
	path := a.src.GetPath()
	switch {
	case where.GetLost() && gone != "":
		return readErrorf(path, syscall.EIO, "%s is lost: its worker %s, and %s", block, gone, only)
	case where.GetLost():
		return readErrorf(path, syscall.EIO, "%s is lost: no worker has it, and %s", block, only)
	case failed != nil:
		return readErrorf(path, syscall.ENODATA, "%s cannot be read: %v", block, failed)
	case gone != "":
		return readErrorf(path, syscall.ENODATA, "%s cannot be read now: its worker %s, and %s", block, gone, only)
	}
	return a
}

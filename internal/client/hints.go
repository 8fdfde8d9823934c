package client

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"
)

const (
	hintTimeout     = 5 * time.Second
	lastHintTimeout = 500 * time.Millisecond // Close waits for it
)

// Hint implements [reader.Source]. Each worker hears of the blocks that will be read from it.
func (x workerSource) Hint(ctx context.Context, off, end int64, whole bool) (reached int64) {
	hints, kind := make(map[string]*clusterpb.ReadHint), clusterpb.ReadHint_SEQUENTIAL
	if whole {
		kind = clusterpb.ReadHint_WHOLE
	}
	reached = off
	for blocks := 0; reached < end && blocks < wire.MaxHintRanges; blocks++ {
		block := x.block(reached)
		worker, near := x.cacherOf(ctx, block)
		if worker == "" {
			break
		}
		h := cmp.Or(hints[worker], &clusterpb.ReadHint{Kind: kind, Position: off})
		next := min(end, block.Offset+block.Length)
		h.Ranges = append(h.Ranges, &clusterpb.ReadHint_Range{Block: wire.BlockIndex(block.ID), Offset: reached, Length: next - reached})
		hints[worker], h.Near, reached = h, h.Near || near, next
	}
	for worker, reply := range x.sendHints(ctx, hints, hintTimeout) {
		if ranges := hints[worker].GetRanges(); reply.GetReached() <= ranges[len(ranges)-1].GetOffset() || len(hints) == 1 {
			reached = min(reached, max(reply.GetReached(), ranges[0].GetOffset()))
		}
	}
	return reached
}

// cacherOf returns the address of the worker that is to cache a block for this reader, if any is, and whether as a near copy.
func (x *File) cacherOf(ctx context.Context, block Block) (worker string, near bool) {
	if local := x.localWorker(ctx, block); local.near {
		return local.address, true
	}
	for at := range x.fs.workers.candidatesFor(ctx, block.Locations, block.ID) {
		if !x.fs.workers.standsIn(at.address(), block) && !x.avoids(at) {
			worker = at.address()
		}
		break
	}
	return worker, false
}

// sendHints sends one hint to each of some workers, by address. The reply of one that fails is nil.
func (x *File) sendHints(ctx context.Context, hints map[string]*clusterpb.ReadHint, timeout time.Duration) map[string]*clusterpb.HintReply {
	ctx, cancel := context.WithTimeout(history.Pin(ctx, x.info.ClusterID), timeout)
	defer cancel()
	replies := make(map[string]*clusterpb.HintReply)
	var calls sync.WaitGroup
	for worker, h := range hints {
		calls.Go(func() {
			var reply *clusterpb.HintReply
			h.BlockId, h.Capability = wire.BlockID(x.info.ID, 0), x.info.capability
			conn, err := x.fs.workers.connTo(worker)
			if err == nil {
				reply, err = clusterpb.NewHintsClient(conn).Hint(ctx, h)
			}
			if err != nil && h.GetNear() {
				x.shortCircuit.backOff(worker)
			}
			x.mu.Lock()
			defer x.mu.Unlock()
			if replies[worker] = reply; (reply.GetReserved() || ctx.Err() != nil) && !slices.Contains(x.mu.reserved, worker) {
				x.mu.reserved = append(x.mu.reserved, worker)
			}
		})
	}
	calls.Wait()
	return replies
}

// sendLastHints frees the room that workers keep for the reader. With complete, the worker on this host fetches the rest of the file.
func (x *File) sendLastHints(complete bool) {
	hints := make(map[string]*clusterpb.ReadHint)
	x.mu.Lock()
	for _, worker := range x.mu.reserved {
		hints[worker] = &clusterpb.ReadHint{Kind: clusterpb.ReadHint_CLOSED}
	}
	x.mu.reserved = nil
	x.mu.Unlock()
	if complete {
		local := x.localWorker(x.fs.ctx, x.block(0))
		foreign := func(b Block) bool { return len(b.Locations) == 0 || b.Locations[0].address() != local.address }
		useful := x.reader.Bytes() < x.info.Length // else an owner lacks only what it had no room for
		if slices.ContainsFunc(x.info.Blocks, foreign) {
			useful = len(x.fs.workers.here(x.fs.ctx)) > 0 // near copies may be off
		}
		if local.socket != "" && useful {
			hints[local.address] = &clusterpb.ReadHint{Kind: clusterpb.ReadHint_COMPLETE}
		}
	}
	if len(hints) > 0 {
		x.sendHints(x.fs.ctx, hints, lastHintTimeout)
	}
}

package worker

import (
	"context"
	"math"

	"goosefs/blockcache"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/worker/fill"
)

// completeShare is the largest part of a cache directory that a file may take which is completed for later readers.
const completeShare = 0.25

// hintService passes what readers expect on to the scheduler.
type hintService struct {
	clusterpb.UnimplementedHintsServer
	worker *Worker
}

// Hint implements [clusterpb.HintsServer].
func (s hintService) Hint(ctx context.Context, req *clusterpb.ReadHint) (*clusterpb.HintReply, error) {
	w, id := s.worker, wire.FileID(req.GetBlockId())
	switch {
	case len(req.GetRanges()) > wire.MaxHintRanges || req.GetPosition() < 0:
		return nil, invalid(req.GetBlockId())
	case req.GetKind() == clusterpb.ReadHint_CLOSED:
		w.counts.wasted.Add(w.fills.Release(id))
		return &clusterpb.HintReply{}, nil
	case req.GetKind() == clusterpb.ReadHint_COMPLETE:
		return &clusterpb.HintReply{}, w.complete(ctx, id)
	}
	hint, end := fill.Hint{Position: req.GetPosition(), Whole: req.GetKind() == clusterpb.ReadHint_WHOLE}, req.GetPosition()
	for _, r := range req.GetRanges() {
		if r.GetOffset() < end || r.GetLength() <= 0 || r.GetLength() > math.MaxInt64-r.GetOffset() {
			return nil, invalid(req.GetBlockId())
		}
		if end = r.GetOffset() + r.GetLength(); !w.holds(wire.BlockID(id, r.GetBlock())) {
			hint.Ranges = append(hint.Ranges, blockcache.Range{Off: r.GetOffset(), Len: r.GetLength()})
		}
	}
	if len(hint.Ranges) == 0 {
		return &clusterpb.HintReply{Reached: end}, nil
	}
	x, err := w.fills.open(ctx, req.GetBlockId(), true)
	if err != nil {
		return nil, err
	}
	defer x.Cached.Release()
	if req.GetNear() {
		if err := w.fills.allowNear(ctx, x, hint.Ranges...); err != nil {
			return nil, err
		}
	}
	reached, reserved, err := w.fills.Speculate(ctx, &x.File, hint)
	if ctx.Err() != nil { // the reader's last hint may have overtaken this one
		w.fills.Release(id)
	}
	return &clusterpb.HintReply{Reached: reached, Reserved: reserved}, err
}

// complete starts to fetch the rest of a file whose reader has left, so that programs on this host can open it directly.
func (w *Worker) complete(ctx context.Context, id int64) error {
	w.fills.Release(id)
	if _, whole := w.oneBlock(id); whole {
		return nil
	}
	x, err := w.fills.open(ctx, id, true)
	if err != nil {
		return err
	}
	defer x.Cached.Release()
	gaps := x.Cached.Missing(0, x.Info.Length)
	if len(gaps) == 0 || x.Cached.Share() > completeShare || x.Cached.Evicted(gaps[0].Off) { // what has just been evicted would be again
		return nil
	}
	if err := w.fills.allowNear(ctx, x, gaps...); err != nil {
		return err
	}
	_, _, err = w.fills.Speculate(ctx, &x.File, fill.Hint{Ranges: gaps, Whole: true})
	w.fills.Consume(id, 0, x.Info.Length) // no reader waits for it
	return err
}

// readAhead is for official clients and the Hadoop jar, which send no hints but ask for readahead with each read.
func (f *fetcher) readAhead(ctx context.Context, x *file, off, asked int64) {
	const factor, limit = 4, 16 << 20
	n := min(factor*min(asked, limit), x.Info.Length-off)
	if src := f.sources.peek(x.Info.ID); src != nil && x.Store && n > 0 {
		n = src.reach(f.self, f.node, x.Near && x.Cached.HasNearRoom(), off, n)
		_, _, _ = f.Speculate(ctx, &x.File, fill.Hint{Position: off, Ranges: []blockcache.Range{{Off: off, Len: n}}}) // a read will find what is wrong
	}
}

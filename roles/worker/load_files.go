package worker

import (
	"context"
	"sync"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/worker/fill"
	"goosefs/ufs/link"
)

const (
	loadLeast  = 4 << 20                      // bytes that a small piece counts as
	loadBytes  = link.MaxRequests * loadLeast // of the pieces that are open and queued at once: enough to fill a window
	loadGather = 250 * time.Millisecond       // results are told together that come within this time
	loadBeat   = 3 * time.Second              // how often the masters are told that an order is still obeyed
)

// load obeys an order of the masters to cache pieces of files, or to copy files, and tells them what came of each.
func (w *Worker) load(order *clusterpb.LoadOrder) {
	ctx, cancel := context.WithCancel(w.ctx)
	over := make(chan *clusterpb.LoadedPiece, len(order.GetPieces()))
	w.wg.Go(func() {
		defer close(over)
		w.loadPieces(ctx, order, over)
	})
	if err := w.tellLoaded(ctx, order, over); err != nil && w.ctx.Err() == nil {
		w.log.Warn("cannot tell the masters what was loaded", "job", order.GetJob(), "err", err)
	}
	cancel()
}

// loadPieces caches the pieces, or copies the files, many at once.
func (w *Worker) loadPieces(ctx context.Context, order *clusterpb.LoadOrder, over chan<- *clusterpb.LoadedPiece) {
	mounts := make(map[int64]*clusterpb.FileSource)
	for _, m := range order.GetMounts() {
		mounts[m.GetMountId()] = m
	}
	for _, id := range order.GetHeld() {
		w.want(id)
		for _, block := range w.writtenBlocks.of(id) {
			w.want(block)
		}
	}
	epoch := w.sources.epoch()
	var pieces sync.WaitGroup
	defer pieces.Wait()
	for i, p := range order.GetPieces() {
		weight := min(max(p.GetLength(), loadLeast), loadBytes)
		if w.loading.Acquire(ctx, weight) != nil {
			return
		}
		pieces.Go(func() {
			defer w.loading.Release(weight)
			result := &clusterpb.LoadedPiece{Index: int32(i)}
			var err error
			if p.GetCopy() != nil {
				err = w.copyFile(ctx, p.GetSource(), p.GetCopy())
			} else {
				err = w.loadPiece(ctx, mounts[p.GetSource().GetMountId()], p, epoch)
				result.SourceFailure = wire.IsSourceFailure(err)
			}
			if err != nil {
				result.Failure, result.Errno = err.Error(), int32(errnoOf(err))
			}
			over <- result
		})
	}
}

// want ranks what is cached under an id as if it had just been loaded.
func (w *Worker) want(id int64) {
	if x := w.fills.openCached(id); x != nil {
		x.Cached.Want(0, x.Info.Length)
		x.Cached.Release()
	}
}

// loadPiece caches one piece. Its order says where the file comes from, so the masters are not asked for each.
func (w *Worker) loadPiece(ctx context.Context, mount *clusterpb.FileSource, p *clusterpb.LoadPiece, epoch int) error {
	id := p.GetSource().GetFileId()
	if w.sources.peek(id) == nil && mount != nil {
		src := p.GetSource()
		src.Ufs, src.Options = mount.GetUfs(), mount.GetOptions()
		if _, err := w.sources.learn(src, time.Time{}, epoch); err != nil {
			return err
		}
	}
	x, err := w.fills.open(ctx, wire.BlockID(id, 0), true)
	if err != nil {
		return err
	}
	defer x.Cached.Release()
	x.Cached.Want(p.GetOffset(), p.GetLength())
	return w.fills.ensure(ctx, x, p.GetOffset(), p.GetLength(), fill.Load)
}

// tellLoaded tells the masters what came of the pieces, in batches, until all are over or nobody wants the rest. They know by
// then what is cached.
func (w *Worker) tellLoaded(ctx context.Context, order *clusterpb.LoadOrder, over <-chan *clusterpb.LoadedPiece) error {
	beat := time.NewTicker(loadBeat)
	defer beat.Stop()
	for more := true; more; {
		told := &clusterpb.LoadedRequest{Job: order.GetJob(), Batch: order.GetBatch()}
		select {
		case p, ok := <-over:
			if !ok {
				return nil
			}
			told.Pieces = append(told.Pieces, p)
			more = gather(told, over)
			w.reports.flush(ctx)
		case <-beat.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		reply, err := w.masters.Loaded(ctx, told)
		if err != nil || reply.GetStop() {
			return err
		}
	}
	return nil
}

// gather adds what comes within a moment. It is false if there is no more.
func gather(told *clusterpb.LoadedRequest, over <-chan *clusterpb.LoadedPiece) bool {
	moment := time.NewTimer(loadGather)
	defer moment.Stop()
	for {
		select {
		case p, ok := <-over:
			if !ok {
				return false
			}
			told.Pieces = append(told.Pieces, p)
		case <-moment.C:
			return true
		}
	}
}

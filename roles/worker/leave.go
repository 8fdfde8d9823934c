package worker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/ufs"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// A worker that is told to leave takes no more writes, and the masters send it no more readers for what it does not have. Then it
// has other workers copy the blocks that only it has: those that clients wrote, of files that are not in the under file system.
// When none is left, it may be stopped. It serves what it has until then, and empties its cache when it stops.

// leaving is how far that is.
type leaving struct {
	mu struct {
		sync.Mutex
		how  *clusterpb.Departure // nil: it stays
		stop context.CancelFunc

		dismissed  bool // an administrator told it to leave, so it does not come back for its cache
		keepsCache bool // though it is dismissed
		stopping   bool // the process ends, so it cannot stay
	}
}

// departure is what masters are told of it.
func (l *leaving) departure() *clusterpb.Departure {
	l.mu.Lock()
	defer l.mu.Unlock()
	how := proto.CloneOf(l.mu.how)
	if how != nil {
		how.Dismissed = l.mu.dismissed
	}
	return how
}

// leave obeys an order to leave.
func (w *Worker) leave() {
	w.leaving.mu.Lock()
	defer w.leaving.mu.Unlock()
	w.leaving.mu.dismissed = true
	w.leaveLocked()
}

// SetLeaving has the worker leave as one that is decommissioned does, or stay after all. Unlike that one, it keeps its cache when it stops.
func (w *Worker) SetLeaving(leave bool) {
	w.leaving.mu.Lock()
	w.leaving.mu.keepsCache = leave
	w.leaving.mu.Unlock()
	if leave {
		w.leave()
	} else {
		w.stay()
	}
}

// leaveToStop leaves for as long as the process lives. The channel is closed when no write is served any more.
func (w *Worker) leaveToStop() (written <-chan struct{}) {
	w.leaving.mu.Lock()
	defer w.leaving.mu.Unlock()
	w.leaving.mu.stopping = true
	w.leaveLocked()
	return w.activeWrites.refuse()
}

// leaveLocked begins to leave, if that was not begun.
func (w *Worker) leaveLocked() {
	if w.leaving.mu.how != nil || w.ctx.Err() != nil {
		return
	}
	ctx, stop := context.WithCancel(w.ctx)
	w.leaving.mu.how, w.leaving.mu.stop = &clusterpb.Departure{}, stop
	written := w.activeWrites.refuse()
	if !w.leaving.mu.stopping {
		w.log.Info("leaving the cluster")
	}
	w.wg.Go(func() { w.handOver(ctx, written) })
}

// stay ends that.
func (w *Worker) stay() {
	w.leaving.mu.Lock()
	defer w.leaving.mu.Unlock()
	if w.leaving.mu.dismissed = false; w.leaving.mu.how == nil || w.leaving.mu.stopping {
		return
	}
	w.leaving.mu.stop()
	w.leaving.mu.how = nil
	w.activeWrites.accept()
	w.log.Info("staying in the cluster")
}

// leavingPause is between two looks at what is left.
const leavingPause = time.Second

// handOver has others copy what only this worker has, until nothing is left and what clients were writing is over.
func (w *Worker) handOver(ctx context.Context, written <-chan struct{}) {
	w.reports.flush(ctx) // of two workers that leave at once, at most one may count on the other's copy
	for limit := time.Now().Add(writesDrainFor); ; ufs.Sleep(ctx, leavingPause) {
		idle := time.Now().After(limit)
		select {
		case <-written:
			idle = true
		default:
		}
		how := w.handOverNow(ctx)
		how.Done = idle && how.GetBlocks() == 0 && how.GetProblem() == ""
		if !w.tell(ctx, how) {
			return
		}
	}
}

// tell tells the masters how far it is, unless the worker stays after all.
func (w *Worker) tell(ctx context.Context, how *clusterpb.Departure) bool {
	w.leaving.mu.Lock()
	defer w.leaving.mu.Unlock()
	if ctx.Err() != nil {
		return false
	}
	if was := w.leaving.mu.how; !w.leaving.mu.stopping && (how.GetDone() && !was.GetDone() || how.GetProblem() != was.GetProblem()) {
		w.log.Info("leaving the cluster", "done", how.GetDone(), "blocks", how.GetBlocks(), "problem", how.GetProblem())
	}
	w.leaving.mu.how = how
	w.reports.reportNow()
	return true
}

// handOverNow tries to give each block to another worker, and says what is left.
func (w *Worker) handOverNow(ctx context.Context) *clusterpb.Departure {
	how := &clusterpb.Departure{}
	for _, block := range w.keptBlocks() {
		if err := w.handOverBlock(ctx, block); err != nil && w.cache.Kept(block) {
			how.Blocks++
			how.Problem = cmp.Or(how.Problem, wire.Reason(err))
		}
		if ctx.Err() != nil {
			break
		}
	}
	return how
}

// keptBlocks are the blocks that are nowhere else, as far as this worker knows.
func (w *Worker) keptBlocks() (blocks []int64) {
	for b := range w.cache.Blocks() {
		if isBlock(b.FileID) && w.cache.Kept(b.FileID) {
			blocks = append(blocks, b.FileID)
		}
	}
	return blocks
}

// handOverBlock returns nil when a worker that stays has the block.
func (w *Worker) handOverBlock(ctx context.Context, block int64) error {
	where, err := w.masters.BlockLocations(ctx, block)
	if err != nil {
		return err
	}
	size := w.cache.CachedBytes(block)
	if slices.ContainsFunc(where.GetHolders(), func(h *clusterpb.BlockHolder) bool {
		return h.GetLive() && !h.GetLeaving() && !h.GetNear() && h.GetWorkerId() != w.ID() && h.GetBytes() >= size
	}) {
		return nil
	}
	return w.masters.HandOver(ctx, w.ID(), block)
}

// TakeBlock copies a block from the worker that has it and leaves.
func (s *peerService) TakeBlock(ctx context.Context, req *clusterpb.TakeBlockRequest) (*clusterpb.TakeBlockReply, error) {
	w, block := s.worker, req.GetBlockId()
	if block <= 0 || !isBlock(block) {
		return nil, invalid(block)
	}
	if !w.activeWrites.begin() {
		return nil, errStopping
	}
	defer w.activeWrites.end()
	if w.cache.Kept(block) && w.holds(block) {
		return &clusterpb.TakeBlockReply{}, nil
	}
	where, err := w.masters.BlockLocations(ctx, block)
	if err != nil {
		return nil, err
	}
	var length int64 // a shorter copy is damaged
	for _, h := range where.GetHolders() {
		if h.GetLive() {
			length = max(length, h.GetBytes())
		}
	}
	if err := w.copyFromHolders(ctx, where, block, length); err != nil {
		return nil, err
	}
	w.reports.flush(ctx)
	return &clusterpb.TakeBlockReply{}, nil
}

// copyBlock copies all that another worker has of a block, as the only copy.
func (w *Worker) copyBlock(ctx context.Context, from *clusterpb.BlockHolder, block int64) error {
	to, err := w.cache.CreateDurable(block, from.GetBytes())
	if err != nil {
		return err
	}
	defer to.Abort()
	at := client.Location{WorkerID: from.GetWorkerId(), Host: from.GetHost(), Port: int(from.GetRpcPort())}
	read := &pb.ReadRequest{BlockId: &block, Offset: proto.Int64(0), Length: proto.Int64(from.GetBytes()), ChunkSize: proto.Int64(wire.MaxFrame), PositionShort: proto.Bool(true)}
	err = w.masters.ForwardRead(ctx, at, read, func(data mem.Buffer) error {
		defer data.Free()
		_, err := to.Write(data.ReadOnlyData())
		return err
	})
	if err != nil {
		return err
	}
	if w.cache.Has(block) && !w.holds(block) {
		w.cache.Drop(block) // a damaged copy, which goes only now that all bytes are here
	}
	w.writtenBlocks.add(block) // before it can be dropped
	if err := to.Commit(); err != nil {
		return err
	}
	w.writtenBlocks.add(block)
	return nil
}

// emptyIfLeft drops the whole cache of a worker that has left: nobody comes back for it.
func (w *Worker) emptyIfLeft() {
	w.leaving.mu.Lock()
	left := w.leaving.mu.dismissed && !w.leaving.mu.keepsCache && w.leaving.mu.how.GetDone()
	w.leaving.mu.Unlock()
	if !left {
		return
	}
	for b := range w.cache.Blocks() {
		w.cache.Drop(b.FileID)
	}
}

// takesAtOnce is how many blocks a worker copies at once to restore their copies.
const takesAtOnce = 4

// takes are the leader's orders to copy unpersisted blocks. It repeats them at each check until they are done, so each is held once.
type takes struct {
	mu struct {
		sync.Mutex
		waiting []*clusterpb.TakeOrder
		known   map[int64]bool // blocks that wait or are being copied
		running int            // goroutines
	}
}

// add queues orders, and says how many more goroutines are to be started for them.
func (t *takes) add(orders []*clusterpb.TakeOrder) (more int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.known == nil {
		t.mu.known = make(map[int64]bool)
	}
	for _, o := range orders {
		if block := o.GetBlockId(); block > 0 && isBlock(block) && !t.mu.known[block] {
			t.mu.known[block] = true
			t.mu.waiting = append(t.mu.waiting, o)
		}
	}
	more = min(takesAtOnce-t.mu.running, len(t.mu.waiting))
	t.mu.running += more
	return more
}

// next ends an order, which may be nil, and gives the next. After nil the goroutine must end.
func (t *takes) next(done *clusterpb.TakeOrder) *clusterpb.TakeOrder {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.mu.known, done.GetBlockId())
	if len(t.mu.waiting) == 0 {
		t.mu.running--
		t.mu.waiting = nil
		return nil
	}
	o := t.mu.waiting[0]
	t.mu.waiting = t.mu.waiting[1:]
	return o
}

// take copies blocks in the background.
func (w *Worker) take(orders []*clusterpb.TakeOrder) {
	for range w.takes.add(orders) {
		w.wg.Go(func() {
			warned := false // a full disk fails them all
			for o := w.takes.next(nil); o != nil && w.ctx.Err() == nil; o = w.takes.next(o) {
				if err := w.restoreCopy(w.ctx, o); err != nil && w.ctx.Err() == nil && !warned {
					warned = true
					w.log.Warn("cannot make another copy of an unpersisted block", "block", o.GetBlockId(), "err", err)
				}
			}
		})
	}
}

// restoreCopy copies a block from a worker that has all of it, unless there are enough copies by now.
func (w *Worker) restoreCopy(ctx context.Context, o *clusterpb.TakeOrder) error {
	block := o.GetBlockId()
	if w.leaving.departure() != nil || w.cache.CachedBytes(block) == o.GetLength() {
		return nil
	}
	where, err := w.masters.BlockLocations(ctx, block)
	if err != nil {
		return err
	}
	hosts := make(map[string]bool)
	for _, h := range w.wholeHolders(where, o.GetLength()) {
		if !h.GetLeaving() {
			hosts[h.GetHost()] = true
		}
	}
	if len(hosts) >= int(o.GetCopies()) {
		return nil
	}
	return w.copyFromHolders(ctx, where, block, o.GetLength())
}

// wholeHolders are the other live workers that have all bytes of a block. One that found a chunk damaged has fewer.
func (w *Worker) wholeHolders(where *clusterpb.BlockWhereabouts, length int64) (whole []*clusterpb.BlockHolder) {
	for _, h := range where.GetHolders() {
		if h.GetLive() && !h.GetNear() && h.GetWorkerId() != w.ID() && h.GetBytes() == length {
			whole = append(whole, h)
		}
	}
	return whole
}

// copyFromHolders tries them in turn.
func (w *Worker) copyFromHolders(ctx context.Context, where *clusterpb.BlockWhereabouts, block, length int64) error {
	err := fmt.Errorf("no worker has block %d: %w", block, syscall.ENOENT)
	for _, h := range w.wholeHolders(where, length) {
		if err = w.copyBlock(ctx, h, block); err == nil {
			w.cache.MarkSpare(block)
			w.reports.reportNow()
			return nil
		}
	}
	return err
}

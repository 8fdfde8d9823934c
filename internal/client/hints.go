package client

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"
	"goosefs/internal/wire/pb"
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

const (
	usesEvery   = time.Second
	usesTimeout = 5 * time.Second
	maxUses     = 1 << 18 // that wait for one worker; further ones are dropped
)

// uses are the files that were read without a worker's knowledge, from the kernel's pages or a pack, and wait to be reported. The zero
// value has none.
type uses struct {
	mu    sync.Mutex
	files map[useTarget][]int64
}

// useTarget is a worker's address, and the cluster that the ids belong to.
type useTarget struct{ worker, cluster string }

// NoteUse tells the workers that have a file, within a second, that a program has read it from the kernel's pages. That keeps it in
// their caches as a read would. It is a hint, and does not wait.
func (f *FS) NoteUse(info Info) {
	var noted []int64
	for _, b := range info.Blocks {
		if len(b.Locations) > 0 && !slices.Contains(noted, b.Locations[0].WorkerID) && !f.workers.failedLately(b.Locations[0]) {
			noted = append(noted, b.Locations[0].WorkerID)
			f.workers.noteUse(useTarget{b.Locations[0].address(), info.ClusterID}, info.ID)
		}
	}
}

func (w *workers) noteUse(to useTarget, file int64) {
	w.uses.mu.Lock()
	defer w.uses.mu.Unlock()
	if w.uses.files == nil {
		w.masters.background(func(ctx context.Context) {
			retry.Sleep(ctx, usesEvery)
			w.reportUses(ctx, usesTimeout)
		})
	}
	if waiting := w.uses.files[to]; len(waiting) < maxUses {
		setKey(&w.uses.files, to, append(waiting, file))
	}
}

// reportUses reports each waiting file once. After a failure they are only evicted a little sooner.
func (w *workers) reportUses(ctx context.Context, timeout time.Duration) {
	w.uses.mu.Lock()
	all := w.uses.files
	w.uses.files = nil
	w.uses.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var calls sync.WaitGroup
	defer calls.Wait()
	for to, files := range all {
		calls.Go(func() {
			conn, err := w.connTo(to.worker)
			slices.Sort(files)
			for some := range slices.Chunk(slices.Compact(files), wire.MaxUses) {
				if err == nil {
					_, err = clusterpb.NewPrefetchClient(conn).NoteUses(history.Pin(ctx, to.cluster), &clusterpb.FileIDs{Ids: some})
				}
			}
			if err != nil {
				w.cfg.Log.Debug("cannot report which files were used", "worker", to.worker, "err", err)
			}
		})
	}
}

// Bytes that programs read from the disk of a worker on their own host pass no worker. The client counts them, and reports
// to the masters what came since its last report, under the name and as often as official clients do.
const (
	reportEvery      = 10 * time.Second
	lastReportWithin = time.Second
)

// CountLocalRead counts bytes that were read through a descriptor of [File.Borrow]. [File.ReadAt] counts its own.
func (f *FS) CountLocalRead(bytes int64) { cmp.Or(f.parent, f).localReads.Add(bytes) }

// CountPassthrough counts an estimate of what the kernel has read through a descriptor of [File.Direct].
func (f *FS) CountPassthrough(bytes int64) { cmp.Or(f.parent, f).passthrough.Add(bytes) }

// ReportLocalReads reports until ctx ends, and then a last time.
func (f *FS) ReportLocalReads(ctx context.Context) {
	tick := time.NewTicker(reportEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			f.reportLocalReads(ctx)
		case <-ctx.Done():
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastReportWithin)
			defer cancel()
			f.reportLocalReads(last)
			return
		}
	}
}

func (f *FS) reportLocalReads(ctx context.Context) {
	bytes, passed := f.localReads.Swap(0), f.passthrough.Swap(0)
	if bytes+passed == 0 {
		return
	}
	counter := func(name string, n int64) *pb.Metric {
		return &pb.Metric{Instance: new("Client"), Source: &f.cfg.Host, Name: &name, Value: new(float64(n)), MetricType: pb.MetricType_COUNTER.Enum()}
	}
	request := &pb.MetricsHeartbeatPRequest{Options: &pb.MetricsHeartbeatPOptions{ClientMetrics: []*pb.ClientMetrics{{
		Source: &f.cfg.Host, Metrics: []*pb.Metric{counter(wire.LocalMetric, bytes+passed), counter(wire.PassthroughMetric, passed)},
	}}}}
	_, err := pb.NewMetricsMasterClientServiceClient(f.toLeader("report metrics", "/")).MetricsHeartbeat(ctx, request)
	if err != nil {
		f.localReads.Add(bytes) // for the next report
		f.passthrough.Add(passed)
		f.cfg.Log.Debug("cannot report metrics", "err", err)
	}
}

// PrefetchWorker is the id of the worker to ask for a file with [FS.Prefetch]. It is false if this client's reads of the file are not
// cached, if the file is not one plain block, or if only small parts of its neighbors were read.
func (f *FS) PrefetchWorker(info Info) (worker int64, ok bool) {
	x := File{fs: f, info: info}
	if !x.cached() || info.Patched || len(info.Blocks) != 1 || len(info.Blocks[0].Locations) == 0 || f.readers.TakesParts(path.Dir(info.Path), info.Length) {
		return 0, false
	}
	block := x.reroute(info.Blocks[0])
	return block.Locations[0].WorkerID, !x.detoured(block)
}

// Prefetch has a worker cache small files, given by their ids, with what readers leave of their source. It returns when that is
// over. It is a hint: the worker skips files that are gone or too large, and no other worker is tried.
func (f *FS) Prefetch(ctx context.Context, worker int64, files []int64) error {
	what := fmt.Sprint("files on worker ", worker)
	live := f.workers.list(ctx)
	i := slices.IndexFunc(live, func(l Location) bool { return l.WorkerID == worker })
	if i < 0 {
		f.workers.expireList()
	}
	if i < 0 || f.workers.failedLately(live[i]) {
		return &fs.PathError{Op: "prefetch", Path: what, Err: syscall.EHOSTDOWN}
	}
	conn, err := f.workers.conn(live[i])
	if err != nil {
		return err
	}
	ctx = history.Pin(ctx, f.binding.Name().Cluster())
	for some := range slices.Chunk(files, wire.MaxPrefetch) {
		if _, err := clusterpb.NewPrefetchClient(conn).PrefetchFiles(ctx, &clusterpb.FileIDs{Ids: some}); err != nil {
			return wire.FromStatus("prefetch", what, err)
		}
	}
	return nil
}

package worker

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/ufs"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	reportPage   = 10_000                 // blocks in one message of a report
	reportPause  = 200 * time.Millisecond // before a master that went away is tried again
	flushTimeout = time.Second            // how long a call waits for the masters to be told
)

// reporter tells every master what this worker has cached: everything when a stream starts, then the changes.
type reporter struct {
	worker *Worker
	mu     struct {
		sync.Mutex
		masters []*masterAcks
	}
}

// masters are those that it reports to.
func (r *reporter) masters() []*masterAcks {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.masters
}

// reportTo begins to report to masters, if it does not yet.
func (r *reporter) reportTo(masters []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, master := range masters {
		if slices.ContainsFunc(r.mu.masters, func(m *masterAcks) bool { return m.master == master }) {
			continue
		}
		m := newMasterAcks(master)
		r.mu.masters = append(slices.Clip(r.mu.masters), m)
		r.worker.wg.Go(func() { r.run(m) })
	}
}

// learnMastersEvery is how often a worker asks who the masters are: some may have come since it was configured.
const learnMastersEvery = 10 * time.Second

// followMasters reports to masters that come later, too.
func (r *reporter) followMasters() {
	w := r.worker
	for ufs.Sleep(w.ctx, learnMastersEvery) {
		if err := w.masters.LearnMasters(w.ctx); err == nil {
			r.reportTo(w.masters.Masters())
		}
		w.grants.noteLeader(w.Leader(w.ctx) != "", time.Now())
	}
}

// reportNow sends a report to all masters without waiting for the next interval.
func (r *reporter) reportNow() {
	for _, m := range r.masters() {
		m.request()
	}
}

// flush reports what is cached now, and waits until all masters that are connected have acknowledged it.
func (r *reporter) flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	masters := r.masters()
	tickets := make([]uint64, len(masters))
	for i, m := range masters {
		tickets[i] = m.request()
	}
	for i, m := range masters {
		m.wait(ctx, tickets[i])
	}
}

// run reports to one master and reconnects when the stream ends.
func (r *reporter) run(m *masterAcks) {
	w := r.worker
	conn, err := w.options.Login.Dial(wire.ToMasters(w.options.Network), m.master)
	if err != nil {
		w.log.Error("cannot report to a master", "master", m.master, "err", err)
		return
	}
	defer conn.Close()
	warnOnce := sync.Once{}
	for first := true; w.ctx.Err() == nil; first = false {
		err := r.report(conn, m)
		if w.ctx.Err() != nil {
			return
		}
		if wasUp, code := m.disconnected(), status.Code(err); code == codes.AlreadyExists || code == codes.Unauthenticated || code == codes.PermissionDenied {
			warnOnce.Do(func() { w.log.Warn("a master refuses this worker", "master", m.master, "reason", wire.Reason(err)) })
			ufs.Sleep(w.ctx, time.Second) // each attempt lists the whole cache
		} else if wasUp || first {
			w.log.Info("stopped reporting to a master", "master", m.master, "reason", wire.Reason(err))
		}
		ufs.Sleep(w.ctx, reportPause)
	}
}

// report runs one stream to a master and returns why it ended.
func (r *reporter) report(conn *grpc.ClientConn, m *masterAcks) error {
	ctx, cancel := context.WithCancel(r.worker.ctx)
	defer cancel()
	cluster, epoch, err := r.worker.checkCluster(ctx, conn)
	if err != nil {
		return err
	}
	stream, err := clusterpb.NewWorkersClient(conn).Report(ctx)
	if err != nil {
		return err
	}
	s := &reportStream{BidiStreamingClient: stream, cluster: cluster, epoch: epoch, ids: r.worker.sources.epoch(), epochs: &r.worker.epochs, all: make(chan struct{}, 1)}
	ended := make(chan error, 1)
	go func() {
		defer close(ended)
		ended <- r.runCommands(s, m)
	}()
	err = r.send(s, m, ended)
	cancel()
	if reason, ok := <-ended; ok { // it says more than that a send failed
		err = reason
	}
	return err
}

// reportStream is a stream of reports to a master and of commands from it.
type reportStream struct {
	grpc.BidiStreamingClient[clusterpb.WorkerReport, clusterpb.WorkerOrders]
	cluster string // of the master
	epoch   uint64 // of the master
	ids     int    // see [sources.epoch]
	epochs  *epochs
	all     chan struct{} // a token: send everything
	acked   atomic.Uint64 // number of the last order that was carried out
}

// errSwitchedCluster ends a stream to a master of the previous cluster.
var errSwitchedCluster = errors.New("this worker has joined another cluster")

// post sends one message, unless the worker has left the master's cluster.
func (s *reportStream) post(cache *blockcache.Cache, report *clusterpb.WorkerReport) error {
	if s.cluster != "" && !cache.InCluster(s.cluster) {
		return errSwitchedCluster
	}
	report.ClusterId, report.Epoch = s.cluster, s.epochs.latest(s.cluster)
	return s.Send(report)
}

// send sends reports until the stream ends.
func (r *reporter) send(stream *reportStream, m *masterAcks, ended <-chan error) error {
	tick := time.NewTicker(r.worker.options.Report)
	defer tick.Stop()
	for since, err := r.sendAll(stream, m.lastTicket()); ; {
		if err != nil {
			return err
		}
		report := r.sendChanges
		select {
		case <-stream.all:
			report = func(stream *reportStream, ticket, _ uint64) (uint64, error) { return r.sendAll(stream, ticket) }
		case <-tick.C:
		case <-m.wake:
		case err := <-ended:
			return err
		}
		since, err = report(stream, m.lastTicket(), since)
	}
}

// sendAll sends all blocks, in pages.
func (r *reporter) sendAll(stream *reportStream, ticket uint64) (since uint64, err error) {
	obeyed := stream.acked.Load() // before what is told
	_, since, _ = r.worker.cache.Changes(0)
	page := r.head()
	page.Reset_ = true
	var blocks int
	var last int64 // in the page's last list
	for b := range r.worker.cache.BlockDetails() {
		if !b.Near && !b.Kept && !isBlock(b.FileID) && len(r.worker.writtenBlocks.of(b.FileID)) == 0 {
			last = appendToList(page, last, b)
		} else {
			page.Changes = append(page.Changes, r.worker.change(b.FileID, b.Index, b.Bytes))
		}
		if blocks++; blocks%reportPage == 0 {
			if err := stream.post(r.worker.cache, page); err != nil {
				return since, err
			}
			page = r.head()
		}
	}
	page.Obeyed, page.Ticket = obeyed, ticket
	return since, stream.post(r.worker.cache, page)
}

// appendToList adds a block to a report in the short form. It returns its id, which is last in the next call.
func appendToList(page *clusterpb.WorkerReport, last int64, b blockcache.BlockDetail) int64 {
	if n := len(page.Lists); n == 0 || page.Lists[n-1].Tier != int32(b.Tier) {
		page.Lists, last = append(page.Lists, &clusterpb.BlockList{Tier: int32(b.Tier)}), 0
	}
	list, block := page.Lists[len(page.Lists)-1], wire.BlockID(b.FileID, b.Index)
	list.Steps, list.Bytes = append(list.Steps, block-last), append(list.Bytes, b.Bytes)
	return block
}

// sendChanges sends the changes since the last report, or all blocks if the changes are no longer known.
func (r *reporter) sendChanges(stream *reportStream, ticket, since uint64) (uint64, error) {
	obeyed := stream.acked.Load() // before what is told
	changes, now, complete := r.worker.cache.Changes(since)
	if !complete {
		return r.sendAll(stream, ticket)
	}
	page := r.head()
	page.Obeyed, page.Ticket = obeyed, ticket
	for _, c := range changes {
		page.Changes = append(page.Changes, r.worker.change(c.FileID, c.Index, c.Bytes))
	}
	return now, stream.post(r.worker.cache, page)
}

// change reports how much of a block is cached. A block can be cached twice, as written by a client and as fetched with its
// file; then the larger amount counts, and it is no near copy.
func (w *Worker) change(id, index, bytes int64) *clusterpb.BlockChange {
	if isBlock(id) {
		if bytes == 0 {
			w.writtenBlocks.forget(id)
		}
		return &clusterpb.BlockChange{BlockId: id, Bytes: max(bytes, w.cachedOfFile(id)), Kept: w.cache.Kept(id), Near: bytes == 0 && w.cache.IsNear(wire.FileID(id), wire.BlockIndex(id)), Tier: w.tierOf(id)}
	}
	block := wire.BlockID(id, index)
	written := w.cachedWritten(block)
	return &clusterpb.BlockChange{BlockId: block, Bytes: max(bytes, written), Kept: w.cache.Kept(block), Near: written == 0 && w.cache.IsNear(id, index), Tier: w.tierOf(block)}
}

// tierOf is the place of the tier that a block is read from.
func (w *Worker) tierOf(block int64) int32 {
	if w.cachedWritten(block) > 0 {
		return int32(w.cache.TierOf(block))
	}
	return int32(w.cache.TierOf(wire.FileID(block)))
}

// head returns a report with the state of the worker, without blocks.
func (r *reporter) head() *clusterpb.WorkerReport {
	w := r.worker
	report := &clusterpb.WorkerReport{
		WorkerId: w.ID(), Host: w.options.Host, RpcPort: int32(w.options.Port), StartTimeMs: w.started.UnixMilli(), Socket: w.socket(),
		Counters: w.counts.report(), Writing: w.openWrites.files(), Node: w.options.Node,
		Departure: w.leaving.departure(), Retained: w.retained.report(), Health: w.health(), Protocol: wire.Protocol,
		// Masters of release 0.7 give no orders to a worker without these.
		Loads: true, Copies: true, ReadsContent: true, Takes: true, Uploads: true, Assembles: true, FillsParts: true, SendsRanges: true,
	}
	report.Counters.Shares = w.shares.report()
	for _, t := range w.cache.Usage() {
		usage := &clusterpb.TierUsage{Alias: t.Alias, Quota: t.Quota, Used: t.Used, Evictable: t.Evictable, High: t.High, Low: t.Low, Room: &t.Room}
		for _, d := range t.Dirs {
			if d.Failed != nil {
				usage.Failed = append(usage.Failed, d.Path)
			}
		}
		report.Tiers = append(report.Tiers, usage)
	}
	return report
}

// runCommands receives the master's commands and runs them until the stream ends.
func (r *reporter) runCommands(stream *reportStream, m *masterAcks) error {
	for {
		orders, err := stream.Recv()
		if err != nil {
			return err
		}
		if stream.epoch < stream.epochs.latest(stream.cluster) {
			continue // the next report fences this master
		}
		r.worker.grants.learn(orders.GetKeys(), stream.ids)
		if orders.GetSendAll() {
			select {
			case stream.all <- struct{}{}:
			default:
			}
		}
		files := orders.GetFreeFiles()
		if orders.GetSpareRetained() {
			files = slices.DeleteFunc(files, r.worker.retained.has)
		}
		r.worker.release(files, orders.GetFreeBlocks(), orders.GetLetGo())
		for _, block := range orders.GetEvictBlocks() {
			r.worker.cache.DropBlock(wire.FileID(block), wire.BlockIndex(block))
		}
		if mounts := orders.GetForgetMounts(); len(mounts) > 0 {
			r.worker.sources.forgetMounts(mounts)
		}
		if told := orders.GetShares(); told != nil {
			r.worker.shares.set(told.GetShares())
		}
		r.worker.take(orders.GetTake())
		for _, order := range orders.GetRetain() {
			r.worker.retain(order)
		}
		if orders.GetLeave() {
			r.worker.leave()
		}
		if orders.GetStay() {
			r.worker.stay()
		}
		r.worker.pin(orders.GetPin(), true)
		r.worker.pin(orders.GetUnpin(), false)
		for _, order := range orders.GetUploads() {
			r.worker.startUpload(order)
		}
		r.worker.uploads.stop(orders.GetStopUploads())
		if order := orders.GetLoad(); order != nil {
			r.worker.wg.Go(func() { r.worker.load(order) })
		}
		if order := orders.GetProbe(); order != nil {
			r.worker.wg.Go(func() { r.worker.probeSources(order) })
		}
		if n := orders.GetNumber(); n > 0 {
			stream.acked.Store(n)
		}
		if orders.GetNumber() > 0 || len(orders.GetFreeFiles()) > 0 {
			r.reportNow()
		}
		if told := orders.GetTold(); told > 0 && m.acked(told) {
			r.worker.log.Info("reporting to a master", "master", m.master)
		}
	}
}

const (
	diskCheckEvery = 400 * time.Millisecond // several times within a client's hedge delay
	diskChecks     = 50                     // for one read: it may be stuck while the disk serves others
)

// heartbeat sends empty messages, which tell a client to keep waiting for a read. A client that hears nothing asks another worker, and that
// one fetches the bytes from the source. This is right if the disk hangs, and a waste if its queue is only long.
//
// Nothing else may send on the stream until stop has returned. mu is taken before the locks of the cache.
type heartbeat struct {
	stream readStream

	mu     sync.Mutex
	timer  *time.Timer
	checks int // that are left
}

// startHeartbeat sends a message whenever diskBusy reports true.
func startHeartbeat(stream readStream, diskBusy func() bool) *heartbeat {
	h := &heartbeat{stream: stream, checks: diskChecks}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.timer = time.AfterFunc(diskCheckEvery, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.checks > 0 && (!diskBusy() || h.sendLocked() == nil) {
			h.checks--
			h.timer.Reset(diskCheckEvery)
		}
	})
	return h
}

// send sends a message now.
func (h *heartbeat) send() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.sendLocked()
}

func (h *heartbeat) sendLocked() error { return h.stream.Send(&pb.ReadResponse{Chunk: &pb.Chunk{}}) }

func (h *heartbeat) stop() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.checks = 0
	h.timer.Stop()
}

// masterAcks tracks which reports one master has acknowledged. A caller that needs the master to know something requests a
// report, gets a ticket, and can wait until the master acknowledges a report with that ticket.
type masterAcks struct {
	master string
	wake   chan struct{} // a token: report now

	mu struct {
		sync.Mutex
		connected bool          // a stream is up and everything has been taken in on it
		tickets   uint64        // given out; from 1 on
		acked     uint64        // reports that were taken in cover tickets up to this one
		changed   chan struct{} // closed and replaced when up or taken change
	}
}

func newMasterAcks(master string) *masterAcks {
	a := &masterAcks{master: master, wake: make(chan struct{}, 1)}
	a.mu.changed, a.mu.tickets = make(chan struct{}), 1
	return a
}

// request asks for a report now.
func (a *masterAcks) request() (ticket uint64) {
	a.mu.Lock()
	a.mu.tickets++
	ticket = a.mu.tickets
	a.mu.Unlock()
	select {
	case a.wake <- struct{}{}:
	default:
	}
	return ticket
}

// wait returns when the master has acknowledged the ticket or is disconnected, or when ctx ends.
func (a *masterAcks) wait(ctx context.Context, ticket uint64) {
	for {
		a.mu.Lock()
		done, changed := !a.mu.connected || a.mu.acked >= ticket, a.mu.changed
		a.mu.Unlock()
		if done {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// lastTicket returns the latest ticket. A report that is made after this call covers it.
func (a *masterAcks) lastTicket() uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.tickets
}

// acked records that the master acknowledged a ticket. first is true for the first acknowledgement of a connection.
func (a *masterAcks) acked(ticket uint64) (first bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	first = !a.mu.connected
	a.mu.connected, a.mu.acked = true, max(a.mu.acked, ticket)
	a.announceLocked()
	return first
}

// disconnected records that the stream ended, and returns whether it was connected.
func (a *masterAcks) disconnected() (was bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	was, a.mu.connected = a.mu.connected, false
	a.announceLocked()
	return was
}

func (a *masterAcks) announceLocked() {
	close(a.mu.changed)
	a.mu.changed = make(chan struct{})
}

// registeredPoll is the time between two looks at the streams to the masters.
const registeredPoll = 50 * time.Millisecond

// AwaitRegistration returns when a master has taken in what this worker holds. It fails when ctx ends.
func (w *Worker) AwaitRegistration(ctx context.Context) error {
	for !slices.ContainsFunc(w.reports.masters(), (*masterAcks).isConnected) {
		if !ufs.Sleep(ctx, registeredPoll) {
			return ctx.Err()
		}
	}
	return nil
}

// isConnected says whether the master knows this worker and what it holds.
func (a *masterAcks) isConnected() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.connected
}

// Alive goes through the cache, and returns unless it is stuck.
func (w *Worker) Alive() { w.Used() }

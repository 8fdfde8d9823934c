package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/client/reader"
	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"

	"google.golang.org/grpc"
)

// probeWithin is how long a host has to read one byte of a source.
const probeWithin = 5 * time.Second

// failover looks for another host when a worker could not read a file from its source. The cause may be that worker's credentials,
// certificates, network or folders, and the error does not tell.
//
// Hosts are probed by a read of the byte that failed, under a short deadline, because a full call would wait out an outage on each.
// The leader is first: it has found the file. Its result decides how many workers are probed, see [workersToProbe]. The first worker that gets
// the byte gets the call. If only the leader does, it serves the read. Once any host has it, those that failed get [detours].
// A call that has not failed yet is moved by [routeWatches].
type failover struct {
	file  *File
	block Block
	off   int64 // in the block
}

// probeResult is the outcome of a probe.
type probeResult int

const (
	probeUnavailable probeResult = iota // the host did not ask the source
	probeOK
	probeGone // the source lacks the version
	probeFailed
	probeTimedOut
)

// workersToProbe bounds what a file costs that nobody can read.
func workersToProbe(leader probeResult) int {
	switch leader {
	case probeOK:
		return 4
	case probeGone:
		return 0
	case probeUnavailable:
		return 2
	}
	return 1
}

// run repeats a call that has failed at a worker. It reports whether another host has completed it.
func (o failover) run(ctx context.Context, op string, first Location, call func(context.Context, *grpc.ClientConn) error) bool {
	x, w := o.file, o.file.fs.workers
	if w.detours.inOutage(x.routeBy(first)) {
		return false
	}
	leader := o.probeLeader(ctx, probeWithin)
	good, failed, timedOut := o.probeWorkers(ctx, first, workersToProbe(leader))
	if good == nil && leader != probeOK {
		if timedOut || leader == probeTimedOut {
			w.detours.noteOutage(x.routeBy(first))
		}
		return false
	}
	for _, at := range append(failed, first) {
		w.detours.add(o, at)
	}
	if good != nil {
		return auth.LimitWait(ctx, x.fs.cfg.Log, func() error { return call(ctx, good) }) == nil
	}
	if op != "read" {
		return false
	}
	served, err := x.callMasterInstead(ctx, call)
	return served && err == nil
}

// probeWorkers probes up to n workers besides first, until one gets the byte.
func (o failover) probeWorkers(ctx context.Context, first Location, n int) (good *grpc.ClientConn, failed []Location, timedOut bool) {
	w := o.file.fs.workers
	holders := slices.DeleteFunc(slices.Clone(o.block.Locations), func(l Location) bool { return !l.Cached() })
	for at := range w.candidatesFor(ctx, holders, o.block.ID) {
		conn, err := w.conn(at)
		if err != nil || at.address() == first.address() || w.detours.has(o.file.routeBy(at)) {
			continue
		}
		if n--; n < 0 {
			break
		}
		switch o.probe(ctx, conn, true, probeWithin) {
		case probeOK:
			return conn, failed, timedOut
		case probeTimedOut:
			timedOut = true
		}
		failed = append(failed, at)
	}
	return nil, failed, timedOut
}

func (o failover) probeLeader(ctx context.Context, within time.Duration) probeResult {
	masters := o.file.fs.masters
	if leader := masters.leader(); leader != "" {
		if conn, err := masters.conn(leader); err == nil {
			return o.probe(ctx, conn, false, within)
		}
	}
	return probeUnavailable
}

func (o failover) probe(ctx context.Context, conn *grpc.ClientConn, cache bool, within time.Duration) probeResult {
	x := o.file
	ctx, cancel := context.WithCancelCause(history.Pin(ctx, x.info.ClusterID))
	defer cancel(nil)
	defer time.AfterFunc(within, func() { cancel(errSilentWorker) }).Stop()
	err := receive(ctx, conn, x.request(o.block.ID, o.off, 1, cache), &reader.Slice{0}, within)
	switch answer := wire.FromStatus("read", x.info.Path, err); {
	case err == nil:
		return probeOK
	case err == errSilentWorker:
		return probeTimedOut
	case wire.IsSourceFailure(answer), errors.Is(answer, syscall.EACCES), errors.Is(answer, syscall.EIO):
		return probeFailed
	case errors.Is(answer, syscall.ESTALE):
		return probeGone
	}
	return probeUnavailable
}

const (
	watchAfter   = 2 * time.Second // of one call
	watchEvery   = 500 * time.Millisecond
	watchWorkers = 2 // that are probed beside the leader
)

// errDetoured is why a call to a worker was given up.
var errDetoured = errors.New("the worker cannot reach a source that other hosts can")

// routeWatches end the calls that wait for a worker which alone is cut off from a source. The worker would repeat its requests for a minute.
//
// All late calls on a route share one goroutine, and go on undisturbed until it has found, in this order, that
//
//  1. the worker's link has an outage, which a slow line or a long queue is not;
//  2. another host reads a byte from the source;
//  3. a new request of the worker still fails, so the outage has not just ended for all.
//
// The route then gets one of the [detours]. mu is a leaf.
type routeWatches struct {
	mu      sync.Mutex
	waiting map[route]map[*lateCall]bool // a route is listed while its goroutine runs
}

type lateCall struct {
	failover
	cancel context.CancelCauseFunc
}

// watch runs a call to a worker. It fails with [errDetoured] if the call is to go on at another host.
func (o failover) watch(ctx context.Context, at Location, conn *grpc.ClientConn, call func(context.Context, *grpc.ClientConn) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(watchAfter, func() {
		f, r, c := o.file.fs, o.file.routeBy(at), &lateCall{o, cancel}
		w := &f.workers.watches
		if w.join(r, c) {
			f.background(func(ctx context.Context) { w.run(ctx, r, at) })
		}
		context.AfterFunc(ctx, func() { w.leave(r, c) })
	}).Stop()
	err := call(ctx, conn)
	if err != nil && context.Cause(ctx) == errDetoured {
		return errDetoured
	}
	return err
}

// join reports whether the route needs a goroutine.
func (w *routeWatches) join(r route, c *lateCall) (first bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if first = w.waiting[r] == nil; first {
		setKey(&w.waiting, r, map[*lateCall]bool{})
	}
	w.waiting[r][c] = true
	return first
}

func (w *routeWatches) leave(r route, c *lateCall) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.waiting[r], c)
}

// pick returns any call that waits. If there is none, it unlists the route.
func (w *routeWatches) pick(r route) *lateCall {
	w.mu.Lock()
	defer w.mu.Unlock()
	for c := range w.waiting[r] {
		return c
	}
	delete(w.waiting, r)
	return nil
}

func (w *routeWatches) cancelAll(r route) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for c := range w.waiting[r] {
		c.cancel(errDetoured)
	}
}

func (w *routeWatches) run(ctx context.Context, r route, at Location) {
	for c := w.pick(r); c != nil && ctx.Err() == nil; c = w.pick(r) {
		d, pause := &c.file.fs.workers.detours, watchEvery
		switch {
		case !c.checkSource(ctx, at, false).GetOutage():
		case d.has(r):
			w.cancelAll(r)
		case !c.readableElsewhere(ctx, at):
			d.noteOutage(r)
			pause = 0 // it has taken a whole period
		case c.checkSource(ctx, at, true).GetOutage():
			d.add(c.failover, at)
			w.cancelAll(r)
		default:
			pause = probeWithin // the worker's link is about to recover
		}
		retry.Sleep(ctx, pause)
	}
}

// readableElsewhere probes the leader and some workers at once. It reports false only after detourProbeEvery, which paces the probes.
func (o failover) readableElsewhere(ctx context.Context, except Location) bool {
	w, errReadable := o.file.fs.workers, errors.New("another host has read the source")
	ctx, stop := context.WithTimeout(ctx, detourProbeEvery)
	defer stop()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var probes sync.WaitGroup
	defer probes.Wait()
	left := watchWorkers
	for at := range w.candidatesFor(ctx, nil, o.block.ID) {
		if left > 0 && at.address() != except.address() && !w.detours.has(o.file.routeBy(at)) {
			left--
			probes.Go(func() {
				if o.checkSource(ctx, at, true).GetReadable() {
					cancel(errReadable)
				}
			})
		}
	}
	o.file.fs.background(func(ctx context.Context) { // it goes on if a worker is first, so that the leader's link sees an outage end
		if o.probeLeader(ctx, detourProbeEvery) == probeOK {
			cancel(errReadable)
		}
	})
	<-ctx.Done()
	return context.Cause(ctx) == errReadable
}

// checkSource asks a worker about the file's source. It returns nil if the worker does not answer.
func (o failover) checkSource(ctx context.Context, at Location, probe bool) *clusterpb.SourceState {
	conn, err := o.file.fs.workers.conn(at)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(history.Pin(ctx, o.file.info.ClusterID), probeWithin)
	defer cancel()
	state, _ := clusterpb.NewFailoversClient(conn).CheckSource(ctx, &clusterpb.SourceCheck{BlockId: o.block.ID, Probe: probe})
	return state
}

const (
	detourProbeEvery = 15 * time.Second
	detourFor        = 10 * time.Minute // at most: the file that is probed may be gone
	outageFor        = 30 * time.Second
)

// route is the way to a source by one worker.
type route struct {
	worker string // host:port
	mount  int64
}

func (x *File) routeBy(l Location) route { return route{l.address(), x.info.MountID} }

// detours are the routes that failed while another host could read the source. Reads, hints and prefetches go to a substitute, which caches.
//
// No call of a program finds out whether a route is back: one goroutine for each repeats the probe of its [failover], at first at once, because
// the source may just have recovered. It notifies a worker that fails again, which then reports its error to the masters.
//
// mu is a leaf.
type detours struct {
	mu      sync.RWMutex
	avoided map[route]bool
	outages map[route]time.Time // when a failover from the route last waited in vain
}

// add avoids a worker for the source of a file, until it can read that file.
func (d *detours) add(o failover, at Location) {
	r := o.file.routeBy(at)
	d.mu.Lock()
	known := d.avoided[r]
	setKey(&d.avoided, r, true)
	d.mu.Unlock()
	if known {
		return
	}
	o.file.fs.background(func(ctx context.Context) {
		o.awaitRecovery(ctx, at)
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.avoided, r)
	})
}

func (o failover) awaitRecovery(ctx context.Context, at Location) {
	f, info := o.file.fs, o.file.info
	ctx, cancel := context.WithTimeout(ctx, detourFor)
	defer cancel()
	conn, err := f.workers.conn(at)
	for first := true; err == nil; first = false {
		result := o.probe(ctx, conn, false, probeWithin)
		failing := result == probeFailed || result == probeTimedOut || o.checkSource(ctx, at, false).GetOutage() // the byte may be cached
		if ctx.Err() != nil || !failing {
			return
		}
		if first {
			f.cfg.Log.Warn("a worker cannot read a source that other hosts can, and is avoided; see goosefs fsadmin doctor", "worker", at.address(), "path", info.Path)
			_, _ = clusterpb.NewFailoversClient(conn).NoteFailover(ctx, &clusterpb.Failover{FileId: info.ID}) // only for doctor
		}
		retry.Sleep(ctx, detourProbeEvery)
	}
}

func (d *detours) has(r route) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.avoided[r]
}

func (d *detours) empty() bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return len(d.avoided) == 0
}

// noteOutage suspends failovers from a route, so that not every read waits for probes of a source that is down.
func (d *detours) noteOutage(r route) {
	d.mu.Lock()
	defer d.mu.Unlock()
	setKey(&d.outages, r, time.Now())
}

func (d *detours) inOutage(r route) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return time.Since(d.outages[r]) < outageFor
}

// avoids reports whether a worker would need a source for this file that it cannot read.
func (x *File) avoids(l Location) bool {
	d := &x.fs.workers.detours
	return !d.empty() && !(l.Cached() && x.info.Percent == 100) && d.has(x.routeBy(l))
}

// detoured reports whether the first worker of a block is avoided.
func (x *File) detoured(b Block) bool { return len(b.Locations) > 0 && x.avoids(b.Locations[0]) }

// reroute replaces the workers of a block if its first one is avoided: by other holders, or else by the substitute that all clients choose.
// If all workers are avoided, the block stays as it is.
func (x *File) reroute(b Block) Block {
	if !x.detoured(b) {
		return b
	}
	w := x.fs.workers
	w.mu.Lock()
	live := w.mu.live
	w.mu.Unlock()
	if holders := slices.DeleteFunc(slices.Clone(b.Locations), func(l Location) bool { return !l.Cached() || x.avoids(l) }); len(holders) > 0 {
		b.Locations = holders
	} else if others := slices.DeleteFunc(byRank(live, b.ID), x.avoids); len(others) > 0 {
		b.Locations = others[:1]
	}
	return b
}

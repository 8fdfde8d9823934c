package client

import (
	"context"
	"errors"
	"sync"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"

	"google.golang.org/grpc"
)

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
		sleep(ctx, pause)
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

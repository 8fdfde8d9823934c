package client

import (
	"context"
	"slices"
	"sync"
	"time"

	"goosefs/internal/wire/clusterpb"
)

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
		sleep(ctx, detourProbeEvery)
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

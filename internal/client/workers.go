package client

import (
	"context"
	"errors"
	"io/fs"
	"iter"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire"

	"golang.org/x/sync/semaphore"
	"golang.org/x/sync/singleflight"
	"google.golang.org/grpc"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"
)

const connsPerWorker = 2 // connections to one worker

const (
	listLimit    = 5 * time.Second        // how long a read waits for a new list of workers
	emptyListFor = 200 * time.Millisecond // how long a list without any worker is believed
)

// workers keeps connections to each worker, the list of those that live, and the suspects among them.
type workers struct {
	cfg     Config
	masters *connection // lists the workers, and runs the probes in the background
	listing singleflight.Group
	probing singleflight.Group // see [workers.accepts]
	buffers mem.BufferPool     // of what is received

	suspects suspects
	uses     uses
	detours  detours
	watches  routeWatches
	through  readThrough
	hedges   *semaphore.Weighted // see [workers.mayHedge]

	mu struct {
		sync.Mutex
		pools map[string]*connPool // by host:port
		unfit map[string]bool      // by host:port: those that the masters avoid, see [Worker.Avoided]
		// sockets are where workers lend descriptors to their own host, by address. It need not be this one.
		sockets map[string]string
		live    []Location
		listed  time.Time // zero: live is not to be trusted
		failing bool      // the masters did not answer when they were last asked
		closed  bool

		here      []Location       // those of live that are on this host and hand out descriptors
		elsewhere map[int64]bool   // those that are known to be on other hosts, by id
		nodes     map[int64]string // of those that live, by id; it is replaced, never changed
		known     bool             // whether there are any here was asked before
	}
}

func newWorkers(c *connection) *workers {
	w := &workers{cfg: c.cfg, masters: c, buffers: new(wire.Buffers), hedges: semaphore.NewWeighted(hedgeBudget)}
	w.mu.pools = make(map[string]*connPool)
	w.suspects.workers = w
	w.mu.sockets = make(map[string]string)
	return w
}

func (w *workers) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.closed = true
	for _, l := range w.mu.pools {
		for _, c := range l.conns {
			c.Close()
		}
	}
}

// connPool are the connections to one worker, which are used by turns: one alone is served by one goroutine on either side.
type connPool struct {
	conns []*grpc.ClientConn
	turn  int
}

func (w *workers) conn(l Location) (*grpc.ClientConn, error) { return w.connTo(l.address()) }

func (w *workers) connTo(addr string) (*grpc.ClientConn, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.closed {
		return nil, fs.ErrClosed
	}
	to := w.mu.pools[addr]
	if to == nil {
		to = new(connPool)
		w.mu.pools[addr] = to
	}
	to.turn = (to.turn + 1) % connsPerWorker
	if to.turn < len(to.conns) {
		return to.conns[to.turn], nil
	}
	c, err := w.cfg.dialWorker(addr, experimental.WithBufferPool(w.buffers))
	if err == nil {
		to.conns = append(to.conns, c)
	}
	return c, err
}

func (l Location) address() string { return wire.HostPort(l.Host, l.Port) }

// markFailed remembers that the worker at l could not be reached.
func (w *workers) markFailed(l Location) {
	w.suspects.add(l.address())
	w.expireList()
}

// expireList has the masters asked again for the list of workers.
func (w *workers) expireList() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.listed = time.Time{}
}

// expireOlder is expireList for a list of more than an age, and reports whether it was one.
func (w *workers) expireOlder(age time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	old := time.Since(w.mu.listed) > age
	if old {
		w.mu.listed = time.Time{}
	}
	return old
}

func (w *workers) nodes() map[int64]string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.nodes
}

// isUnreached is failedLately, except for a suspect that answers.
func (w *workers) isUnreached(l Location) bool {
	return w.failedLately(l) && !w.suspects.answersAgain(l.address())
}

// failedLately reports whether the worker at l is to be asked last: it is a suspect, or the masters avoid it.
func (w *workers) failedLately(l Location) bool {
	address := l.address()
	w.mu.Lock()
	unfit, fresh := w.mu.unfit[address], w.freshLocked()
	w.mu.Unlock()
	if unfit && !fresh {
		w.refreshSoon()
	}
	return unfit || w.suspects.has(address)
}

// candidatesFor yields the workers to ask for a block, each once: those that the masters named for it, the one on this
// host first if it holds the block; then, if it comes to that, all others that live; last, those that failed lately.
// The others come in the order of a key. So all clients choose the same one in the place of a failed worker, and its blocks are spread over all.
func (w *workers) candidatesFor(ctx context.Context, named []Location, key int64) iter.Seq[Location] {
	return func(yield func(Location) bool) {
		asked := make(map[string]bool)
		var later []Location
		next := func(l Location) bool {
			if asked[l.address()] {
				return true
			}
			asked[l.address()] = true
			if w.failedLately(l) {
				later = append(later, l)
				return true
			}
			return yield(l)
		}
		for _, l := range w.nearest(named) {
			if !next(l) {
				return
			}
		}
		for _, l := range byRank(w.list(ctx), key) {
			if !next(l) {
				return
			}
		}
		for _, l := range later {
			if !yield(l) {
				return
			}
		}
	}
}

// nearest puts the worker on this host first, if it holds bytes of the block. Of those with a near copy streams are no readers:
// what they lack they would fetch from the source.
func (w *workers) nearest(named []Location) []Location {
	w.mu.Lock()
	here := w.mu.here
	w.mu.Unlock()
	i := slices.IndexFunc(named, func(l Location) bool {
		return l.Cached() && !l.Near && (l.Host == w.cfg.Host || slices.ContainsFunc(here, l.is))
	})
	if i <= 0 {
		return named
	}
	return slices.Concat(named[i:i+1], named[:i], named[i+1:])
}

// socketOf is a worker's address, and the socket where it lends descriptors, if that may be on this host. The masters tell a
// worker's socket with some blocks only.
func (w *workers) socketOf(l Location) (address, socket string) {
	address = l.address()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.elsewhere[l.WorkerID] {
		return address, ""
	}
	if l.Socket != "" {
		w.mu.sockets[address] = l.Socket
	}
	return address, w.mu.sockets[address]
}

// list gives the live workers, from the masters if what is known is too old. That there is none is never known for long:
// workers come back within a moment of masters that started. If those do not answer, what was known last has to do.
func (w *workers) list(ctx context.Context) []Location {
	w.mu.Lock()
	live, fresh, failing := w.mu.live, w.freshLocked(), w.mu.failing
	w.mu.Unlock()
	if fresh {
		return live
	}
	if failing && len(live) > 0 {
		w.refreshSoon()
		return live
	}
	ctx, cancel := context.WithTimeout(ctx, listLimit)
	defer cancel()
	select {
	case r := <-w.refreshSoon():
		return r.Val.([]Location)
	case <-ctx.Done():
		return live
	}
}

// freshLocked says whether the list may still be believed.
func (w *workers) freshLocked() bool {
	age := time.Since(w.mu.listed)
	return age < w.cfg.WorkersFor && (len(w.mu.live) > 0 || age < emptyListFor)
}

// refreshSoon has the masters asked in the background.
func (w *workers) refreshSoon() <-chan singleflight.Result {
	return w.listing.DoChan("", func() (any, error) {
		ctx, cancel := context.WithTimeout(w.masters.ctx, listLimit)
		defer cancel()
		return w.refresh(ctx), nil
	})
}

// refresh asks the masters for the live workers.
func (w *workers) refresh(ctx context.Context) []Location {
	found, err := w.masters.Workers(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.failing = err != nil
	if err != nil {
		return w.mu.live
	}
	w.mu.unfit = make(map[string]bool)
	w.mu.live, w.mu.here, w.mu.listed = nil, nil, time.Now()
	w.mu.elsewhere, w.mu.nodes = make(map[int64]bool), make(map[int64]string)
	for _, worker := range found {
		if worker.Live {
			at := Location{WorkerID: worker.ID, Host: worker.Host, Port: worker.Port}
			w.mu.live, w.mu.nodes[worker.ID] = append(w.mu.live, at), worker.Node
			if worker.Avoided() {
				w.mu.unfit[at.address()] = true
			}
			switch at.Socket = worker.Socket; {
			case worker.Node == "" || w.cfg.Node == "":
			case worker.Node != w.cfg.Node:
				w.mu.elsewhere[worker.ID] = true
			case at.Socket != "":
				w.mu.here = append(w.mu.here, at)
				w.mu.sockets[at.address()] = at.Socket
			}
		}
	}
	return w.mu.live
}

// A host that loses power ends no connection, and pings take up to 15 s to show that. A writer that can go on elsewhere waits less: when a
// call has taken long, it connects anew. That succeeds however busy the worker's disk and its other connections are.

const (
	probeHostAfter  = time.Second // of one call, and between two probes
	probeHostWithin = 3 * time.Second
)

// watchHost calls lost if a worker stops accepting connections before stop is called.
func (w *workers) watchHost(ctx context.Context, at Location, lost func()) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(probeHostAfter, func() {
		for ctx.Err() == nil {
			if !w.accepts(at) && ctx.Err() == nil {
				lost()
				return
			}
			retry.Sleep(ctx, probeHostAfter)
		}
	})
	return func() {
		timer.Stop()
		cancel()
	}
}

// accepts reports whether a worker does not leave a new connection unanswered. A refusal is an answer: a worker that stops finishes its calls.
// Callers share a probe.
func (w *workers) accepts(at Location) bool {
	answered, _, _ := w.probing.Do(at.address(), func() (any, error) {
		ctx, cancel := context.WithTimeout(w.masters.ctx, probeHostWithin)
		defer cancel()
		conn, err := w.cfg.Network.Dial(ctx, at.address())
		if err == nil {
			conn.Close()
		}
		return err == nil || ctx.Err() == nil && !isSilence(err), nil
	})
	return answered.(bool)
}

// isSilence reports whether a connection has failed because nothing answered for the host.
func isSilence(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, syscall.EHOSTUNREACH)
}

// setKey sets a key of a map, which it makes if that is nil.
func setKey[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = make(map[K]V)
	}
	(*m)[key] = value
}

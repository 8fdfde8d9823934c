package client

import (
	"context"
	"slices"
	"time"

	"goosefs/internal/client/reader"
	"goosefs/internal/wire"
	"goosefs/internal/wire/history"
	"goosefs/internal/wire/ring"
)

// A worker on this host keeps copies of what is read here from workers on other hosts, near copies. The client asks it for such
// bytes, and it takes what it lacks from their owner. So the next reader finds them on the disk of this host.

// nearWait is how long a near copy is waited for, unless the hedge delay is longer. Then the owner is asked, with hedges and all other workers behind it.
const nearWait = 3 * time.Second

// localWorker is a worker on this host.
type localWorker struct {
	address, socket string // empty: there is none to ask
	near            bool   // another worker owns the block
}

// localWorker returns the worker on this host to ask for a block.
func (x *File) localWorker(ctx context.Context, block Block) (l localWorker) {
	w := x.fs.workers
	if len(block.Locations) == 0 || !x.readsLocally() {
		return l
	}
	here := w.here(ctx)
	named := w.nearest(block.Locations)
	lender := chooseLender(named, here, x.info.ID)
	if l.address, l.socket = w.socketOf(lender); w.failedLately(lender) || x.shortCircuit.backedOff(l.address) {
		return localWorker{}
	}
	l.near = !lender.is(named[0]) && !w.failedLately(named[0])
	if l.near && x.detoured(x.placedBlock(block.Offset)) { // the copy would come from the worker that is avoided
		return localWorker{}
	}
	return l
}

func (x *File) readsLocally() bool { return !x.checked && x.cached() && !x.fs.cfg.NoShortCircuit }

// Stream implements [reader.Source].
func (x workerSource) Stream(ctx context.Context, to reader.Sink, off int64) error {
	f, block, end := x.fs, x.block(off), off+int64(to.Missing())
	if local := x.localWorker(ctx, block); local.near {
		wait, began := max(nearWait, f.cfg.HedgeAfter), time.Now()
		near, cancel := context.WithTimeout(wire.Near(history.Pin(ctx, x.info.ClusterID)), wait)
		defer cancel()
		conn, err := f.workers.connTo(local.address)
		if err == nil {
			err = f.receive(near, conn, x.request(block.ID, off-block.Offset, end-off, true), to, wait)
		}
		if f.workers.suspects.noteRead(block.Locations[0].address(), time.Since(began)); err == nil || ctx.Err() != nil {
			return err
		}
		f.cfg.Log.Debug("cannot make a near copy, reading from the owner", "path", x.info.Path, "err", err)
		x.shortCircuit.backOff(local.address)
	}
	return x.fetch(ctx, to, end-int64(to.Missing()))
}

// chooseLender decides which worker is asked to lend a block: the first that the masters named for it, if that is here, or else
// the one that keeps near copies. here are the workers on this host; if none is known to be, the first may be.
func chooseLender(named, here []Location, file int64) Location {
	keeper, found := nearKeeper(here, file)
	if !found || slices.ContainsFunc(here, named[0].is) {
		return named[0]
	}
	return keeper
}

// nearKeeper is the worker on this host that keeps near copies of a file: of several always the same, so that all of a file is
// in one place.
func nearKeeper(here []Location, file int64) (keeper Location, found bool) {
	for _, l := range here {
		if !found || ring.Rank(l.WorkerID, file) < ring.Rank(keeper.WorkerID, file) {
			keeper, found = l, true
		}
	}
	return keeper, found
}

func (l Location) is(other Location) bool { return l.WorkerID == other.WorkerID }

// here are the live workers on this host that hand out descriptors, if they are to keep near copies.
func (w *workers) here(ctx context.Context) []Location {
	if w.cfg.Node == "" || w.cfg.NoShortCircuit {
		return nil
	}
	w.mu.Lock()
	known, fresh := w.mu.known, w.freshLocked()
	w.mu.Unlock()
	if !known { // only the first who asks waits for the masters' list
		w.list(ctx)
	} else if !fresh {
		w.refreshSoon()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.known = true
	if w.cfg.NoNear {
		return nil
	}
	return w.mu.here
}

// isElsewhere says whether a worker is known to be on another host: its socket, if there is one of that name here, is another's.
func (w *workers) isElsewhere(l Location) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.elsewhere[l.WorkerID]
}

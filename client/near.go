package client

import (
	"context"
	"slices"

	"goosefs/wire"
	"goosefs/wire/ring"
)

// A worker on this host keeps copies of what is read here from workers on other hosts, near copies. The client asks it for such
// bytes, and it takes what it lacks from their owner. So the next reader finds them on the disk of this host.

// lender is the worker on this host to ask for a block, by its address, and the socket where it lends descriptors. near says that
// it is to take what it lacks and others own from them.
func (x *File) lender(ctx context.Context, block Block) (address, socket string, near bool) {
	w := x.fs.workers
	if len(block.Locations) == 0 {
		return "", "", false
	}
	here := w.here(ctx)
	named := w.nearest(block.Locations)
	lender := chooseLender(named, here, x.info.ID)
	if w.failedLately(lender) {
		return "", "", false
	}
	address, socket = w.socketOf(lender)
	return address, socket, len(here) > 0 && (lender.is(named[0]) || !w.failedLately(named[0])) // it stands in for a suspect
}

// readNearCopy reads by a stream from the worker on this host that has the bytes and lends no descriptor, as of a file that takes more than
// half of its cache. From the owner they would cross the network again. 0 says to read from the owner, for a while.
func (x *File) readNearCopy(ctx context.Context, address string, block Block, p []byte, off int64) int {
	w := x.fs.workers
	named := w.nearest(block.Locations)
	if keeper := chooseLender(named, w.here(ctx), x.info.ID); !keeper.is(named[0]) {
		conn, err := w.conn(keeper)
		if err == nil && x.fetchFrom(wire.OnlyHeld(ctx), conn, block.ID, off-block.Offset, &readBuffer{p}, exact) == nil {
			return len(p)
		}
	}
	x.shortCircuit.mu.Lock()
	defer x.shortCircuit.mu.Unlock()
	x.shortCircuit.backOffLocked(address)
	return 0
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

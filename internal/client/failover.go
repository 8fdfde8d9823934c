package client

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/client/reader"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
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
	err := x.fs.receive(ctx, conn, x.request(o.block.ID, o.off, 1, cache), &reader.Slice{0}, within)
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

package client

import (
	"cmp"
	"context"
	"errors"
	"math"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/extent"
	"goosefs/internal/pack"
	"goosefs/internal/pagecache"
	"goosefs/wire/clusterpb"
)

const (
	shortCircuitTimeout = 5 * time.Second // how long a worker on this host may take to answer
	shortCircuitBackoff = time.Second     // after a refusal, before it is asked about this file again
	packTries           = 2               // how often a file is looked for in the pack that the worker names; then a file of its own is asked for
	maxExtents          = 4096            // pieces that are known to be ready; then all are forgotten
)

// shortCircuit is what workers on this host lent of one file: descriptors of what they cache of it, in which we read what they
// said is ready. Bytes that are ready stay, whatever becomes of the cache and the worker, until the descriptor is closed.
// All else is read by streams.
type shortCircuit struct {
	reported atomic.Bool // the worker knows that a packed file is used, or is about to

	mu struct {
		sync.Mutex
		files   map[string]*borrowedFile // by the worker's address
		refused map[string]time.Time     // when a worker would not, or could not
		closed  bool
	}
}

// borrowedFile is a descriptor from one worker. It may be closed while it is read: that read fails, or ends first.
type borrowedFile struct {
	f      *os.File
	reader *pagecache.Reader // of f
	id     uint64
	ready  byteRanges
}

// ReadLocal implements [reader.Source].
func (x workerSource) ReadLocal(ctx context.Context, p []byte, off int64) (n int, local bool) {
	if !x.readsLocally() {
		return 0, false
	}
	l, small := &x.shortCircuit, pack.Fits(x.info.Length)
	for try := 0; ; try++ {
		if small && x.readPacked(p, off) {
			n = len(p)
		} else {
			n = l.readReady(p, off)
		}
		if n > 0 {
			x.fs.CountLocalRead(int64(n))
			return n, true
		}
		at := x.localWorker(ctx, x.block(off))
		if at.socket == "" || try > packTries {
			return 0, false
		}
		reply, file := x.requestRange(ctx, at, &clusterpb.HandoutRequest{Offset: off, Length: int64(len(p)), Lent: l.lent(at.address), ReadsPacks: small && try < packTries})
		switch {
		case reply.GetReady() > 0:
			l.record(at.address, off, reply, file, pagecache.Mode(!x.readOnce))
		case reply.GetPack() != 0:
			l.reported.Store(true)
			if err := x.fs.borrowPack(ctx, x.info.ClusterID, at.address, at.socket, reply.GetPack()); err != nil {
				x.fs.cfg.Log.Debug("cannot borrow the worker's pack", "worker", at.address, "reason", err)
			}
		default:
			return 0, reply.GetPartial()
		}
	}
}

// requestRange asks a worker on this host what it has cached of a range. There is a file only if bytes are ready. A worker that refuses
// is left alone for a while.
func (x *File) requestRange(ctx context.Context, at localWorker, req *clusterpb.HandoutRequest) (*clusterpb.HandoutReply, *os.File) {
	req.ClusterId, req.FileId, req.Worker = x.info.ClusterID, x.info.ID, at.address
	req.CachedOnly = true // or a worker of release 0.7 would fetch what is missing
	reply, file, err := x.fs.sockets.request(ctx, at.socket, shortCircuitTimeout, req, nil)
	if errors.Is(err, os.ErrDeadlineExceeded) && ctx.Err() == nil {
		x.fs.workers.suspects.add(at.address)
	}
	if err == nil && file != nil {
		err = checkDescriptor(file, x.info)
	}
	if err == nil && (reply.GetReady() > 0 || file == nil && (reply.GetPack() != 0 || reply.GetPartial() || reply.GetHeld())) {
		return reply, file
	}
	if file.Close(); ctx.Err() == nil { // nil is fine
		x.fs.cfg.Log.Debug("cannot read from the worker's disk, reading from its stream", "path", x.info.Path, "worker", at.address, "reason", reply.GetRefused(), "err", err)
		x.shortCircuit.backOff(at.address)
	}
	return nil, nil
}

// findReady returns a descriptor that is known to have the byte at off, its worker, and how many bytes it has from there on.
func (l *shortCircuit) findReady(off int64) (d *borrowedFile, at string, n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for at, d := range l.mu.files {
		if n := d.ready.from(off); n > 0 {
			return d, at, n
		}
	}
	return nil, "", 0
}

// readReady reads what is known to be ready.
func (l *shortCircuit) readReady(p []byte, off int64) int {
	d, at, ready := l.findReady(off)
	if d == nil {
		return 0
	}
	n, err := d.reader.ReadAt(p[:min(int64(len(p)), ready)], off)
	if err == nil {
		return n
	}
	if !errors.Is(err, os.ErrClosed) { // the file is not what the worker made it: nothing of it is to be trusted
		l.backOff(at)
	}
	return 0
}

// lent returns which descriptor the file has of a worker, or 0.
func (l *shortCircuit) lent(at string) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return cmp.Or(l.mu.files[at], &borrowedFile{}).id
}

// record notes what a worker has ready, and takes over the file. What is ready in a descriptor that another request has replaced or lost
// meanwhile is asked for again.
func (l *shortCircuit) record(at string, off int64, reply *clusterpb.HandoutReply, file *os.File, mode pagecache.Mode) {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := l.mu.files[at]
	switch {
	case file == nil:
	case l.mu.closed, d != nil && d.id == reply.GetLent(): // or two asked at once
		file.Close()
	default:
		l.dropLocked(at)
		d = &borrowedFile{f: file, reader: pagecache.NewReader(file, mode), id: reply.GetLent()}
		setKey(&l.mu.files, at, d)
	}
	if n := reply.GetReady(); n > 0 && d != nil && d.id == reply.GetLent() {
		d.ready = d.ready.with(off, off+n)
	}
}

func (l *shortCircuit) backedOff(at string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.mu.refused[at]) < shortCircuitBackoff
}

// backOff gives up on a worker for a while.
func (l *shortCircuit) backOff(at string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	setKey(&l.mu.refused, at, time.Now())
	l.dropLocked(at)
}

func (l *shortCircuit) dropLocked(at string) {
	if d := l.mu.files[at]; d != nil {
		delete(l.mu.files, at)
		d.reader.Close()
		d.f.Close()
	}
}

// close gives all descriptors back.
func (l *shortCircuit) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.closed, l.mu.refused = true, nil
	for at := range l.mu.files {
		l.dropLocked(at)
	}
}

// byteRanges are ranges in order, apart from each other.
type byteRanges extent.Spans

// from is how many bytes there are from off on.
func (e byteRanges) from(off int64) int64 {
	if to, in := extent.Spans(e).Next(off, math.MaxInt64); in {
		return to - off
	}
	return 0
}

// with adds a range.
func (e byteRanges) with(off, end int64) byteRanges {
	if all := extent.Spans(e).Add(off, end); len(all) <= maxExtents {
		return byteRanges(all)
	}
	return byteRanges{{From: off, To: end}}
}

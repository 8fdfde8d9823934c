package client

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/pack"
	"goosefs/internal/pagecache"
	"goosefs/wire/clusterpb"
)

const (
	shortCircuitTimeout = 5 * time.Second // how long a worker on this host may take to answer that it needs longer
	shortCircuitWait    = 3 * time.Second // how long bytes are waited for before a stream, which knows what is wrong, waits for them
	shortCircuitBackoff = time.Second     // after a refusal, before it is asked about this file again
	packTries           = 2               // how often a file is looked for in the pack that the worker names; then a file of its own is asked for
	maxExtents          = 4096            // pieces that are known to be ready; then all are forgotten
)

// shortCircuit is what workers on this host lent of one file: descriptors of what they cache of it, in which we read what they
// said is ready. Bytes that are ready stay, whatever becomes of the cache and the worker, until the descriptor is closed.
// All else is read by streams.
type shortCircuit struct {
	told atomic.Bool // the worker knows that the file is used, or is about to be told; see short_circuit_pack.go

	mu struct {
		sync.Mutex
		files   map[string]*borrowedFile // by the worker's address
		refused map[string]time.Time     // when a worker would not, or could not
		closed  bool
	}
}

// borrowedFile is a descriptor from one worker. Its fields are guarded by the local's lock, but for reading from f.
type borrowedFile struct {
	f       *os.File
	once    *pagecache.Reader // of f
	id      uint64
	ready   byteRanges
	readers int
	dropped bool // to be closed by the last reader
}

// readShortCircuit reads into p from off, one byte at least, from what a worker on this host lends. 0 says that the bytes are to
// be got by a stream.
func (x *File) readShortCircuit(ctx context.Context, p []byte, off int64) int {
	if x.checked || !x.cached() || x.fs.cfg.NoShortCircuit {
		return 0
	}
	block := x.block(off)
	at, socket, near := x.lender(ctx, block)
	if socket == "" {
		return 0
	}
	l, ahead := &x.shortCircuit, x.readAheadBytes(off, int64(len(p)))
	p = p[:min(int64(len(p)), block.Offset+block.Length-off)]
	tries := 0
	if pack.Fits(x.info.Length) {
		tries = packTries
	}
	for end := time.Now().Add(shortCircuitWait); time.Now().Before(end); {
		if n := l.readReady(at, p, off, x.readOnce); n > 0 {
			x.fs.CountLocalRead(int64(n))
			return n
		}
		if pack.Fits(x.info.Length) && x.readPacked(at, p, off) {
			return len(p)
		}
		req := &clusterpb.HandoutRequest{
			ClusterId: x.info.ClusterID, FileId: x.info.ID, Worker: at, Offset: off, Length: int64(len(p)), Ahead: ahead, Near: near, ReadsPacks: tries > 0,
		}
		began := time.Now()
		how, packID := l.request(ctx, x, socket, req)
		x.fs.workers.suspects.noteRead(block.Locations[0].address(), time.Since(began))
		switch how {
		case inPack:
			tries--
			l.told.Store(true)
			if err := x.fs.borrowPack(ctx, x.info.ClusterID, at, socket, packID); err != nil {
				x.fs.cfg.Log.Debug("cannot borrow the worker's pack", "worker", at, "reason", err)
			}
		case refused:
			return 0
		case heldOnly:
			return x.readNearCopy(ctx, at, block, p, off)
		}
	}
	return 0
}

// readReady reads what is known to be ready.
func (l *shortCircuit) readReady(at string, p []byte, off int64, once bool) int {
	l.mu.Lock()
	d := l.mu.files[at]
	if d != nil {
		p = p[:min(int64(len(p)), d.ready.from(off))]
	}
	if d == nil || len(p) == 0 {
		l.mu.Unlock()
		return 0
	}
	d.readers++
	l.mu.Unlock()
	var from io.ReaderAt = d.f
	if once {
		from = d.once
	}
	n, _ := from.ReadAt(p, off)
	l.mu.Lock()
	defer l.mu.Unlock()
	d.readers--
	if n < len(p) { // the file is not what the worker made it: nothing of it is to be trusted
		n = 0
		l.backOffLocked(at)
	}
	d.closeLocked()
	return n
}

// lending is what came of a request to a worker on this host.
type lending int

const (
	lent     lending = iota // the bytes are ready, or on their way
	inPack                  // it has the file in a pack
	heldOnly                // it has them, and lends no descriptor
	refused
)

// request has the worker fetch what is missing, and tell what is ready.
func (l *shortCircuit) request(ctx context.Context, x *File, socket string, req *clusterpb.HandoutRequest) (how lending, packID uint64) {
	at := req.GetWorker()
	l.mu.Lock()
	if l.mu.closed || time.Since(l.mu.refused[at]) < shortCircuitBackoff {
		l.mu.Unlock()
		return refused, 0
	}
	if d := l.mu.files[at]; d != nil {
		req.Lent = d.id
	}
	l.mu.Unlock()
	reply, file, err := x.fs.sockets.request(ctx, x.fs, socket, shortCircuitTimeout, req)
	if errors.Is(err, os.ErrDeadlineExceeded) && ctx.Err() == nil {
		x.fs.workers.suspects.add(at)
	}
	if err == nil && file != nil {
		err = checkSize(file, x.info)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil && (reply.GetLater() || reply.GetReady() > 0) && !l.mu.closed:
		l.recordLocked(at, req.GetOffset(), reply, file)
		return lent, 0
	case err == nil && reply.GetPack() != 0 && file == nil && req.GetReadsPacks():
		return inPack, reply.GetPack()
	case err == nil && reply.GetHeld() && file == nil:
		return heldOnly, 0
	case err == nil && reply.GetRefused() != "":
		err = errors.New(reply.GetRefused())
	}
	if err == nil && file != nil {
		file.Close()
	}
	if ctx.Err() == nil {
		x.fs.cfg.Log.Debug("cannot read from the worker's disk, reading from its stream", "path", x.info.Path, "worker", at, "reason", err)
		l.backOffLocked(at)
	}
	return refused, 0
}

// recordLocked takes note of what a worker told, and takes over the file. What is ready in a descriptor that another
// question has replaced or lost meanwhile is asked for again.
func (l *shortCircuit) recordLocked(at string, off int64, reply *clusterpb.HandoutReply, file *os.File) {
	d := l.mu.files[at]
	switch {
	case file == nil:
	case d != nil && d.id == reply.GetLent(): // two asked at once
		file.Close()
	default:
		l.dropLocked(at)
		d = &borrowedFile{f: file, once: pagecache.NewReader(file), id: reply.GetLent()}
		if l.mu.files == nil {
			l.mu.files = make(map[string]*borrowedFile)
		}
		l.mu.files[at] = d
	}
	if n := reply.GetReady(); n > 0 && d != nil && d.id == reply.GetLent() {
		d.ready = d.ready.with(off, off+n)
	}
}

// backOffLocked gives up on a worker for a while.
func (l *shortCircuit) backOffLocked(at string) {
	if l.mu.refused == nil {
		l.mu.refused = make(map[string]time.Time)
	}
	l.mu.refused[at] = time.Now()
	l.dropLocked(at)
}

func (l *shortCircuit) dropLocked(at string) {
	if d := l.mu.files[at]; d != nil {
		delete(l.mu.files, at)
		d.dropped = true
		d.closeLocked()
	}
}

func (d *borrowedFile) closeLocked() {
	if d.dropped && d.readers == 0 && d.f != nil {
		d.once.Close()
		d.f.Close()
		d.f = nil
	}
}

// close gives all descriptors back. Reads that run keep theirs until they end.
func (l *shortCircuit) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.closed = true
	for at := range l.mu.files {
		l.dropLocked(at)
	}
}

// byteRange is the range [off, end).
type byteRange struct{ off, end int64 }

// byteRanges are ranges in order, apart from each other.
type byteRanges []byteRange

// find is the first that ends at or behind off.
func (e byteRanges) find(off int64) int {
	i, _ := slices.BinarySearchFunc(e, off, func(x byteRange, off int64) int {
		if x.end < off {
			return -1
		}
		return 1
	})
	return i
}

// from is how many bytes there are from off on.
func (e byteRanges) from(off int64) int64 {
	i := e.find(off)
	if i < len(e) && e[i].end == off {
		i++
	}
	if i == len(e) || e[i].off > off {
		return 0
	}
	return e[i].end - off
}

// with adds a range.
func (e byteRanges) with(off, end int64) byteRanges {
	first := e.find(off)
	last := first
	for last < len(e) && e[last].off <= end {
		off, end = min(off, e[last].off), max(end, e[last].end)
		last++
	}
	if last == first && len(e) >= maxExtents {
		return byteRanges{{off, end}}
	}
	return slices.Replace(e, first, last, byteRange{off, end})
}

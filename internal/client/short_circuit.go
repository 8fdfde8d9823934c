package client

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/blockcache/pack"
	"goosefs/internal/client/reader"
	"goosefs/internal/crc"
	"goosefs/internal/host/pagecache"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"
	"goosefs/internal/wire/ring"
)

const (
	shortCircuitTimeout = 5 * time.Second // how long a worker on this host may take to answer
	shortCircuitBackoff = time.Second     // after a refusal, before it is asked about this file again
	packTries           = 2               // how often a file is looked for in the pack that the worker names; then a file of its own is asked for
	droppedFrom         = 16 << 20        // bytes of a file that does not stay in the page cache beside a mount's copy
	maxSums             = 1 << 14         // chunks of a file whose checksums are kept; then all are forgotten
)

// shortCircuit is what workers on this host lent of one file: descriptors of what they cache of it, in which we read what they
// said is ready. Bytes that are ready stay, whatever becomes of the cache and the worker, until the descriptor is closed.
// All else is read by streams.
//
// A chunk is ready when the worker has told its checksum, and each read is verified against that. After a mismatch or an error of the disk,
// a stream takes over. Its worker then finds the damage itself, and repairs it or fails.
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
	sums   map[int64]uint32 // of the chunks that are ready, by their number; guarded by shortCircuit.mu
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
			n = x.readReady(p, off)
		}
		if n > 0 {
			x.fs.CountLocalRead(int64(n))
			return n, true
		}
		at := x.localWorker(ctx, x.block(off))
		if at.socket == "" || try > packTries {
			return 0, false
		}
		reply, file := x.requestRange(ctx, at, &clusterpb.HandoutRequest{Offset: off, Length: int64(len(p)), Lent: l.lent(at.address), Verifies: true, ReadsPacks: small && try < packTries})
		switch {
		case reply.GetReady() > 0 && len(reply.GetChecksums()) == 0: // a worker of release 0.7
			file.Close() // nil is fine
			l.backOff(at.address)
			return 0, false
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

// findReady returns a descriptor that has the byte at off, its worker, and the checksums of the ready chunks from there on, up to end.
func (l *shortCircuit) findReady(off, end int64) (d *borrowedFile, at string, sums []uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for at, d := range l.mu.files {
		for chunk := off / crc.Chunk; chunk*crc.Chunk < end; chunk++ {
			sum, ready := d.sums[chunk]
			if !ready {
				break
			}
			sums = append(sums, sum)
		}
		if len(sums) > 0 {
			return d, at, sums
		}
	}
	return nil, "", nil
}

// readReady reads and verifies what is known to be ready.
func (x *File) readReady(p []byte, off int64) int {
	d, at, sums := x.shortCircuit.findReady(off, off+int64(len(p)))
	if d == nil {
		return 0
	}
	p = p[:min(len(p), len(sums)*crc.Chunk-int(off%crc.Chunk))]
	err := d.reader.ReadVerified(p, off, x.info.Length, sums, &x.fs.chunkEdges)
	if err == nil {
		if x.readOnce && x.info.Length >= droppedFrom && len(p) >= crc.Chunk {
			x.fs.dropper.Add(d.f, off, int64(len(p)))
		}
		return len(p)
	}
	if !errors.Is(err, os.ErrClosed) {
		x.fs.cfg.Log.Warn("cannot read a file on the worker's disk, asking the worker", "path", x.info.Path, "offset", off, "err", err)
		x.shortCircuit.backOff(at)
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
	if d == nil || d.id != reply.GetLent() {
		return
	}
	if len(d.sums) > maxSums {
		clear(d.sums)
	}
	for i, sum := range reply.GetChecksums() {
		setKey(&d.sums, off/crc.Chunk+int64(i), sum)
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
			err = receive(near, conn, x.request(block.ID, off-block.Offset, end-off, true), to, wait)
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

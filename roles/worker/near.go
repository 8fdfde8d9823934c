package worker

import (
	"context"
	"fmt"
	"sort"
	"sync"
	"syscall"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/roles/worker/fill"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// A mount asks the worker on its host for what other workers own, too. That is taken from them, never from the under file
// system, and cached as near copies: see package blockcache. So a host reads each file over the network once.

// ownersFor is how long the masters' word is taken for which workers own a file.
const ownersFor = 10 * time.Second

// neighbours is how other workers are read from.
type neighbours interface {
	ForwardRead(ctx context.Context, from client.Location, req *pb.ReadRequest, take func(mem.Buffer) error) error
	ReadHeld(ctx context.Context, from client.Location, req *pb.ReadRequest, take func(mem.Buffer) error) error
	ChoosePeer(ctx context.Context, owner client.Location, req *clusterpb.PeerRequest) (from client.Location, n int64, err error)
}

// owner is the worker to ask for a byte of the file, as far as the masters told.
func (s *source) owner(off int64) *clusterpb.BlockOwner {
	block, owners := off/s.GetBlockSize(), s.GetOwners()
	if i := sort.Search(len(owners), func(i int) bool { return owners[i].GetEnd() > block }); i < len(owners) {
		return owners[i]
	}
	return nil
}

// sourceOf tells where what is missing of x comes from, and for near copies who owns the file now. If the masters do not
// answer, what they said last has to do.
func (f *fetcher) sourceOf(ctx context.Context, x *file) (*source, error) {
	src, err := f.sources.ofFile(ctx, x)
	if err != nil || !x.Near || time.Since(src.asked) < ownersFor {
		return src, err
	}
	fresh, _, err := f.sources.refresh(ctx, src)
	if err != nil && len(src.GetOwners()) == 0 {
		return nil, err
	}
	if err == nil {
		x.src = fresh
	}
	return x.src, nil
}

// reach decides how many of n bytes from off on a worker fetches for a reader: its own, and for near copies, if there is room,
// those of workers on other hosts. There is no second copy on one host. The masters name no owners for a file of very many blocks.
func (s *source) reach(self int64, node string, copies bool, off, n int64) int64 {
	if len(s.GetOwners()) == 0 {
		return n
	}
	for at := off; at < off+n; {
		owner := s.owner(at)
		if owner == nil || owner.GetWorkerId() != self && (!copies || node != "" && owner.GetNode() == node) {
			return at - off
		}
		at = owner.GetEnd() * s.GetBlockSize()
	}
	return n
}

// ownerOf is the worker that has to be asked for the byte at off. It is nil if this one has to ask the under file system. It is
// this one if a client wrote the block here: then it is a file of its own in the cache.
func (f *fetcher) ownerOf(src *source, x *file, off int64) *clusterpb.BlockOwner {
	if !x.Near {
		return nil
	}
	owner := src.owner(off)
	if owner.GetWorkerId() == f.self && f.cache.CachedBytes(wire.BlockID(x.Info.ID, off/x.Info.BlockSize)) == 0 {
		return nil
	}
	return owner
}

// allowNear lets a call copy the missing bytes of ranges from their owners, or says why its client has to read them there.
func (f *fetcher) allowNear(ctx context.Context, x *file, ranges ...blockcache.Range) error {
	x.Near = true
	for _, r := range ranges {
		if len(x.Cached.Missing(r.Off, r.Len)) == 0 {
			continue
		}
		src, err := f.sourceOf(ctx, x)
		if err != nil {
			return err
		}
		if src.reach(f.self, f.node, x.Cached.HasNearRoom(), r.Off, r.Len) < r.Len {
			return readErrorf(src.GetPath(), syscall.ENODATA, "another worker on this host has the file, or there is no room for a copy")
		}
	}
	return nil
}

// fetchNear fetches a flight's bytes from the worker that owns them, or from others that have copies, if many read the file.
func (f *fetcher) fetchNear(ctx context.Context, src *source, of *clusterpb.BlockOwner, fl *fill.Flight) error {
	owner := client.Location{WorkerID: of.GetWorkerId(), Host: of.GetHost(), Port: int(of.GetRpcPort())}
	var failed int64
	for off, left := fl.Rest(); left > 0; off, left = fl.Rest() {
		from, n := f.choosePeer(ctx, owner, &clusterpb.PeerRequest{WorkerId: f.self, FileId: src.GetFileId(), Offset: off, Length: left, Failed: failed})
		read := f.neighbours.ForwardRead
		if from.WorkerID != owner.WorkerID {
			read = f.neighbours.ReadHeld
		}
		req := &pb.ReadRequest{
			BlockId: new(wire.BlockID(src.GetFileId(), off/src.GetBlockSize())), Offset: new(off % src.GetBlockSize()), Length: &n,
			ChunkSize: proto.Int64(wire.MaxFrame), PositionShort: proto.Bool(true),
		}
		var refusal error
		err := read(ctx, from, req, func(data mem.Buffer) error {
			defer data.Free()
			refusal = fl.Append(ctx, data.ReadOnlyData())
			return refusal
		})
		failed = 0
		switch {
		case err == nil:
		case refusal == fill.ErrAbandoned:
			return refusal
		case ctx.Err() != nil:
			return errStopping
		case from.WorkerID == owner.WorkerID:
			f.sources.forget([]int64{src.GetFileId()}) // another worker may own it by now
			return fmt.Errorf("cannot copy from worker %s: %w", wire.HostPort(from.Host, from.Port), err)
		default:
			f.log.Debug("cannot copy from another worker's copy", "path", src.GetPath(), "worker", from.Host, "err", err)
			failed = from.WorkerID
		}
	}
	return nil
}

// choosePeer has the owner say from where to copy the next n bytes of a flight. An owner that does not answer that sends all.
func (f *fetcher) choosePeer(ctx context.Context, owner client.Location, req *clusterpb.PeerRequest) (from client.Location, n int64) {
	if owner.WorkerID != f.self {
		if from, n, err := f.neighbours.ChoosePeer(ctx, owner, req); err == nil && n > 0 && n <= req.GetLength() {
			return from, n
		}
	}
	return owner, req.GetLength()
}

// When many hosts read one file at the same moment, its owner would send it once to each. So the owner notes which workers took
// which ranges, and sends those who come later to them. They get the bytes from there while these still arrive. So the owner sends
// each range about once. A host that is slow comes late, and few are sent to it.
//
// No two workers wait for each other: who asks is only sent to those who asked before, and who asks again gets the range from
// the owner.

const (
	pieceSize  = 8 << 20 // what is taken is noted by pieces of a file
	piecesKept = 16384   // beyond that the oldest are forgotten
	aloneAfter = 32      // calls in a row from one worker: nobody else reads here
)

// peers is what a worker knows of those who copy from it.
type peers struct {
	self int64
	mu   struct {
		sync.Mutex
		taken map[piece][]taken
		order []piece         // as they were first taken
		asked map[int64]int64 // when a worker was chosen last, by its id
		calls int64
		last  int64 // who called last
		alone int   // so many times in a row
	}
}

type piece struct{ file, index int64 }

// taken is a range of a piece that a worker has, or is getting.
type taken struct {
	worker, off, end int64
	failed           bool // it did not send it to another one
}

func newPeers(self int64) *peers {
	p := &peers{self: self}
	p.mu.taken, p.mu.asked = make(map[piece][]taken), make(map[int64]int64)
	return p
}

// choose decides from which worker another one gets the bytes from off on, and how many of n. Of those that took them before it is
// the one that was chosen the longest ago. failed is the worker that was chosen before, and did not send all; or 0.
func (p *peers) choose(worker, file, off, n, failed int64) (from, length int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.calls++
	if p.mu.alone++; p.mu.last != worker {
		p.mu.last, p.mu.alone = worker, 0
	}
	if failed != 0 {
		p.avoidLocked(failed)
	}
	at := piece{file, off / pieceSize}
	from, end := p.self, min(off+n, (at.index+1)*pieceSize)
	upTo := end
	for i, t := range p.mu.taken[at] {
		switch {
		case off < t.off || off >= t.end:
		case t.worker == worker:
			p.mu.taken[at][i].failed = false
			return p.self, min(end, t.end) - off
		case !t.failed && p.mu.alone < aloneAfter && (from == p.self || p.mu.asked[t.worker] < p.mu.asked[from]):
			from, upTo = t.worker, min(end, t.end)
		}
	}
	p.mu.asked[from] = p.mu.calls
	p.noteLocked(at, taken{worker: worker, off: off, end: upTo})
	return from, upTo - off
}

// noteLocked notes what a worker takes.
func (p *peers) noteLocked(at piece, t taken) {
	all, known := p.mu.taken[at]
	if !known {
		if len(p.mu.order) == piecesKept {
			delete(p.mu.taken, p.mu.order[0])
			p.mu.order = p.mu.order[1:]
		}
		p.mu.order = append(p.mu.order, at)
	}
	for i := range all {
		if all[i].worker == t.worker && all[i].end == t.off && !all[i].failed {
			all[i].end = t.end
			return
		}
	}
	p.mu.taken[at] = append(all, t)
}

// avoidLocked sends nobody to a worker for what it took so far.
func (p *peers) avoidLocked(worker int64) {
	for _, all := range p.mu.taken {
		for i := range all {
			if all[i].worker == worker {
				all[i].failed = true
			}
		}
	}
}

// peerService answers other workers.
type peerService struct {
	clusterpb.UnimplementedPeersServer
	*peers
	worker *Worker
}

// ChoosePeer implements [clusterpb.PeersServer].
func (s *peerService) ChoosePeer(_ context.Context, req *clusterpb.PeerRequest) (*clusterpb.PeerChoice, error) {
	if req.GetWorkerId() == 0 || req.GetOffset() < 0 || req.GetLength() <= 0 {
		return nil, invalid(req.GetFileId())
	}
	from, n := s.choose(req.GetWorkerId(), req.GetFileId(), req.GetOffset(), req.GetLength(), req.GetFailed())
	return &clusterpb.PeerChoice{WorkerId: from, Length: n}, nil
}

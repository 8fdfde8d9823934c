package worker

import (
	"context"
	"sync"

	"goosefs/internal/wire/clusterpb"
)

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

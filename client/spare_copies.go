package client

import (
	"slices"
	"time"

	"goosefs/wire"
)

// Spare copies are those between [Config.DurableCopiesMin] and [Config.DurableCopies]. A writer makes them where workers are there
// for them, and waits for none.

// shortListFor is how long a list of workers is believed that is too short for all copies.
const shortListFor = 5 * time.Second

// spareCopies is how many of them the workers that are known have hosts for.
func (w *Writer) spareCopies() int {
	cfg := w.fs.cfg
	if w.kind != AsyncThrough || cfg.DurableCopies == cfg.DurableCopiesMin {
		return 0
	}
	hosts := hostsOf(w.fs.workers.list(w.ctx))
	if hosts < cfg.DurableCopies && w.fs.workers.expireOlder(shortListFor) {
		hosts = hostsOf(w.fs.workers.list(w.ctx))
	}
	return max(0, min(hosts, cfg.DurableCopies)-cfg.DurableCopiesMin)
}

// openSpares adds streams for spare copies to those of a block. Workers on further nodes come first: pods of one node have
// addresses of their own, and share its disks.
func (w *Writer) openSpares(block int64, have copies) copies {
	want, workers := w.leastCopies()+w.spareCopies(), w.fs.workers
	if len(have) >= want {
		return have
	}
	ranked, nodes := byRank(workers.list(w.ctx), block), workers.nodes()
	for _, shareNode := range []bool{false, true} {
		for _, at := range ranked {
			taken := slices.ContainsFunc(have, func(s *outStream) bool {
				return s.at.Host == at.Host || !shareNode && nodes[s.at.WorkerID] == nodes[at.WorkerID]
			})
			if len(have) >= want || taken || w.isFull(at) || workers.failedLately(at) {
				continue
			}
			if s, err := w.openAt(at, w.blockCommand(block)); err == nil {
				s.block, have = block, append(have, s)
			} else if wire.Unreached(err) {
				workers.markFailed(at)
			}
		}
	}
	return have
}

// expireOlder is expireList for a list of more than an age, and says whether it was one.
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

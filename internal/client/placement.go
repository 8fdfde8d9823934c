package client

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/wire/ring"
)

// This file decides how many copies a block gets, and where.
//
// A write fails with fewer than [Writer.leastCopies], and does not complete with fewer than [Writer.wantedCopies]. The latter follows the
// hosts that can be reached, so it drops when one dies. A worker that is only full still counts: unless it makes room, the source takes its
// place, see [Writer.LacksCopy]. All copies of an [AsyncThrough] block but one are spare, and are evicted first when the file is stored.

// shortListFor is how long a list of workers is believed that is too short for all copies.
const shortListFor = 5 * time.Second

// Capacity returns how many bytes of [AsyncThrough] files some workers can hold, in the copies that this client makes.
func (f *FS) Capacity(workers []Worker) int64 {
	byHost := make(map[string]int64)
	for _, w := range workers {
		for _, t := range w.Tiers {
			if w.Live {
				byHost[w.Host] += t.Quota
			}
		}
	}
	var quotas []int64
	for _, quota := range byHost {
		quotas = append(quotas, quota)
	}
	return capacity(quotas, min(len(quotas), f.cfg.DurableCopies))
}

// capacity returns how many bytes fit on hosts with some quotas, if so many hosts hold each. A large host holds no byte twice.
func capacity(quotas []int64, copies int) (bytes int64) {
	slices.Sort(quotas)
	var total int64
	for _, quota := range quotas {
		total += quota
	}
	for last := len(quotas) - 1; copies > 0; last, copies = last-1, copies-1 {
		if bytes = total / int64(copies); quotas[last] <= bytes {
			break
		}
		total -= quotas[last]
	}
	return bytes
}

// SkipSpareCopies has the writer make only [Config.DurableCopiesMin] copies. It is for a file that no under file system is to get, which
// would keep the others for good. It must be called before the first write.
func (w *Writer) SkipSpareCopies() { w.noSpares = true }

// leastCopies is on how many hosts each block must be.
func (w *Writer) leastCopies() int {
	if w.kind == AsyncThrough {
		return w.fs.cfg.DurableCopiesMin
	}
	return 1
}

// mostCopies is on how many hosts each block is if there are enough.
func (w *Writer) mostCopies() int {
	switch cfg := w.fs.cfg; {
	case w.kind.through():
		return 1
	case w.kind != AsyncThrough:
		return max(1, w.most)
	case w.noSpares, w.fills && cfg.Writes != 0 && cfg.Writes != AsyncThrough:
		return cfg.DurableCopiesMin
	default:
		return max(cfg.DurableCopies, w.most)
	}
}

// wantedCopies is on how many hosts each block is to be now.
func (w *Writer) wantedCopies() int {
	least, most, workers := w.leastCopies(), w.mostCopies(), w.fs.workers
	if least == most {
		return least
	}
	usable := func() int { return hostsOf(slices.DeleteFunc(slices.Clone(workers.list(w.ctx)), w.isUnusable)) }
	hosts := usable()
	if hosts < most && workers.expireOlder(shortListFor) {
		hosts = usable()
	}
	return max(least, min(hosts, most))
}

// isUnusable reports whether a worker is asked only for copies that the write cannot do without.
func (w *Writer) isUnusable(at Location) bool {
	return w.refusals.failed(at) || w.fs.workers.isUnreached(at)
}

// hostsOf is how many hosts workers are on.
func hostsOf(workers []Location) int {
	hosts := make(map[string]bool)
	for _, at := range workers {
		hosts[at.Host] = true
	}
	return len(hosts)
}

// byRank orders workers for a key: each key has an order of its own, which changes little when workers come and go.
func byRank(workers []Location, key int64) []Location {
	ranked := slices.Clone(workers)
	slices.SortFunc(ranked, func(a, b Location) int { return cmp.Compare(ring.Rank(a.WorkerID, key), ring.Rank(b.WorkerID, key)) })
	return ranked
}

// candidate is a worker that a block could go to.
type candidate struct {
	Location
	node   string // empty: not known
	own    bool   // it is on the writer's host
	failed bool   // lately
}

// candidates describes the live workers, in the order of a key.
func (w *Writer) candidates(key int64) (all []candidate) {
	cfg, workers := w.fs.cfg, w.fs.workers
	live, nodes := workers.list(w.ctx), workers.nodes()
	for _, at := range byRank(live, key) {
		node := nodes[at.WorkerID]
		all = append(all, candidate{at, node, at.Host == cfg.Host || node != "" && node == cfg.Node, workers.failedLately(at)})
	}
	return all
}

// nextCopy chooses the worker for a block that some have, and returns its index; -1 if there is none. One of several copies is on the
// writer's host. Single ones are spread, so that a file can be larger than one cache. Further nodes come before further hosts: pods of one
// node have addresses of their own, and share its disks.
func nextCopy(all []candidate, have []Location, several bool, skip func(Location) bool) int {
	taken := make(map[string]bool) // nodes
	for _, c := range all {
		taken[c.node] = taken[c.node] || c.node != "" && slices.ContainsFunc(have, c.is)
	}
	best, least := -1, 0
	for i, c := range all {
		if skip(c.Location) || slices.ContainsFunc(have, func(l Location) bool { return l.Host == c.Host }) {
			continue
		}
		cost := 0
		for _, worse := range []bool{c.failed, taken[c.node], several && !c.own} {
			if cost *= 2; worse {
				cost++
			}
		}
		if best < 0 || cost < least {
			best, least = i, cost
		}
	}
	return best
}

// fullError says which worker has no room for a block.
type fullError struct {
	error
	at Location
}

func (e *fullError) Unwrap() error { return e.error }

// refusals are the workers that were reached, and did not take a block. They get no more of the file. mu is a leaf.
type refusals struct {
	mu     sync.Mutex
	full   []*fullError
	others []Location
}

// noteFailure remembers why a worker did not take a block.
func (w *Writer) noteFailure(at Location, err error) {
	if _, lost := errors.AsType[*unreachableError](err); lost {
		w.fs.workers.markFailed(at)
		return
	}
	r := &w.refusals
	r.mu.Lock()
	defer r.mu.Unlock()
	if full, is := errors.AsType[*fullError](err); is {
		r.full = append(r.full, full)
	} else if !errors.Is(err, syscall.EAGAIN) {
		r.others = append(r.others, at)
	}
}

func (r *refusals) failed(at Location) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.others, at.is)
}

func (r *refusals) isFull(at Location) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.full, func(e *fullError) bool { return e.at.is(at) })
}

// noRoom returns the refusal of a full worker, or nil.
func (r *refusals) noRoom() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.full) == 0 {
		return nil
	}
	return r.full[len(r.full)-1]
}

// forgetFull has the full workers asked again.
func (r *refusals) forgetFull() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.full = nil
}

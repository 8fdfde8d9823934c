package workers

import (
	"cmp"
	"iter"
	"slices"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/ring"
)

// Unpersisted is a version of a file that only workers have.
type Unpersisted struct{ ID, Length, BlockSize int64 }

// takesPerRound is how many blocks one worker is told to copy in one round.
const takesPerRound = 20_000

// RestoreCopies orders copies of the blocks of files that fewer than want hosts hold, and counts the orders. A file that was on two hosts
// is kept on two, whatever want is: its writer asked for that. Each round asks other workers, because one may be unable.
func (r *Registry) RestoreCopies(files []Unpersisted, want, round int) (ordered int) {
	orders := make(map[int64][]*clusterpb.TakeOrder)
	for _, f := range files {
		r.planCopies(f, want, round, orders)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, takes := range orders {
		if w := r.mu.workers[id]; w != nil && w.session != nil && w.session.sendLocked(&clusterpb.WorkerOrders{Take: takes}) {
			ordered += len(takes)
		}
	}
	return ordered
}

// Underreplicated returns those of files that have a block on fewer hosts than [Registry.RestoreCopies] could have it on.
func (r *Registry) Underreplicated(files []Unpersisted, want int) (short []Unpersisted) {
	for _, f := range files {
		r.mu.Lock()
		for range r.shortBlocksLocked(f, r.wantLocked(f, want)) {
			short = append(short, f)
			break
		}
		r.mu.Unlock()
	}
	return short
}

// planCopies adds the orders for one file, by worker.
func (r *Registry) planCopies(f Unpersisted, want, round int, orders map[int64][]*clusterpb.TakeOrder) {
	r.mu.Lock()
	defer r.mu.Unlock()
	want = r.wantLocked(f, want)
	for block, have := range r.shortBlocksLocked(f, want) {
		for _, w := range chooseTakers(block, have, r.stayingLocked(), want, round) {
			if len(orders[w.id]) < takesPerRound {
				orders[w.id] = append(orders[w.id], &clusterpb.TakeOrder{BlockId: block, Length: BlockLength(wire.BlockIndex(block), f.BlockSize, f.Length), Copies: int32(want)})
			}
		}
	}
}

func (r *Registry) wantLocked(f Unpersisted, want int) int {
	if r.mu.doubled[f.ID] {
		return max(want, 2)
	}
	return max(want, 1)
}

// shortBlocksLocked yields the blocks of a file that fewer than want hosts serve while another could take them, with the workers that have them.
func (r *Registry) shortBlocksLocked(f Unpersisted, want int) iter.Seq2[int64, []*worker] {
	return func(yield func(int64, []*worker) bool) {
		for block, holders := range r.mu.locations.ofFile(f.ID) {
			length := BlockLength(wire.BlockIndex(block), f.BlockSize, f.Length)
			var have []*worker
			for _, h := range holders {
				if w := r.mu.workers[h.worker]; w.serves() && !h.near && h.bytes == length {
					have = append(have, w)
				}
			}
			if len(have) > 0 && len(stayingHosts(have)) < want && len(chooseTakers(block, have, r.stayingLocked(), want, 0)) > 0 && !yield(block, have) {
				return
			}
		}
	}
}

// stayingHosts are the hosts of those workers that do not leave.
func stayingHosts(workers []*worker) map[string]bool {
	hosts := make(map[string]bool)
	for _, w := range workers {
		if w.departure == nil {
			hosts[w.host] = true
		}
	}
	return hosts
}

// chooseTakers chooses among live workers those that are to copy a block, so that want hosts hold it.
func chooseTakers(block int64, have, live []*worker, want, round int) (takers []*worker) {
	hosts := stayingHosts(have)
	able := slices.DeleteFunc(slices.Clone(live), func(w *worker) bool { return !w.serves() || w.departure != nil || hosts[w.host] })
	slices.SortFunc(able, func(a, b *worker) int { return cmp.Compare(ring.Rank(a.id, block), ring.Rank(b.id, block)) })
	for i := range able {
		if w := able[(i+round)%len(able)]; len(hosts) < want && !hosts[w.host] {
			hosts[w.host] = true
			takers = append(takers, w)
		}
	}
	return takers
}

// noteKeptLocked is told of each block that a worker keeps as unpersisted, and notes its file if a live worker on another host has it, too.
func (r *Registry) noteKeptLocked(w *worker, block int64) {
	file := wire.FileID(block)
	for _, h := range r.mu.locations.ofBlock(block) {
		if other := r.mu.workers[h.worker]; !h.near && other.host != w.host && other.session != nil && other.departure == nil {
			r.mu.doubled[file] = true
		}
	}
}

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

// Copiers are the live workers, by id, with their hosts.
func (r *Registry) Copiers() map[int64]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	hosts := make(map[int64]string)
	for id, w := range r.mu.workers {
		if w.session != nil {
			hosts[id] = w.host
		}
	}
	return hosts
}

// Copier is the worker that is to copy a file: one that holds most of it, or else the owner of its first block. It is one that
// is gone only if nobody else is there. 0 is nobody.
func (r *Registry) Copier(file, gone int64) (chosen int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	first := wire.BlockID(file, 0)
	held := make(map[int64]int64)
	for _, holders := range r.mu.locations.ofFile(file) {
		for _, h := range holders {
			if !h.near {
				held[h.worker] += h.bytes
			}
		}
	}
	for _, n := range r.ringLocked().Pick(first, len(r.mu.workers)) {
		if chosen == 0 || chosen == gone || n.ID != gone && held[n.ID] > held[chosen] {
			chosen = n.ID
		}
	}
	return chosen
}

// Live are the workers that live.
func (r *Registry) Live() map[int64]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	live := make(map[int64]bool)
	for id, w := range r.mu.workers {
		if w.session != nil {
			live[id] = true
		}
	}
	return live
}

// AnyLive reports whether any worker is live.
func (r *Registry) AnyLive() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.mu.workers {
		if w.session != nil {
			return true
		}
	}
	return false
}

// HolderOf returns a live worker that has a block.
func (r *Registry) HolderOf(block int64) (worker int64, found bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, h := range r.mu.locations.ofBlock(block) {
		if !h.near && r.mu.workers[h.worker].session != nil {
			return h.worker, true
		}
	}
	return 0, false
}

// CachedBytes is how many bytes of a file each worker holds.
func (r *Registry) CachedBytes(file int64) map[int64]int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	held := make(map[int64]int64)
	for _, holders := range r.mu.locations.ofFile(file) {
		for _, h := range holders {
			if !h.near {
				held[h.worker] += h.bytes
			}
		}
	}
	return held
}

// OrderOn gives a worker an order, and says whether it could.
func (r *Registry) OrderOn(worker int64, o *clusterpb.WorkerOrders) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := r.mu.workers[worker]
	return w != nil && w.session != nil && w.session.sendLocked(o)
}

// CacheOn has the owner of a small file keep its content, unless that worker is behind with its orders.
func (r *Registry) CacheOn(file *clusterpb.FileSource) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.ownersLocked(wire.BlockID(file.GetFileId(), 0), file.GetLength(), 1) {
		if w.session != nil && len(w.session.Commands) < cap(w.session.Commands)/2 {
			w.session.sendLocked(&clusterpb.WorkerOrders{Uploads: []*clusterpb.UploadOrder{{Source: file}}})
		}
	}
}

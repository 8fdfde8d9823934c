package workers

import (
	"slices"
	"strings"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

// LoadRange is a part of a file that is to be loaded. Workers are those that it was given to.
type LoadRange struct {
	Off, Len int64
	Workers  []int64
}

// Hosts selects workers by the names of their hosts. An empty list selects all.
type Hosts []string

// has reports whether a worker lives and is selected.
func (h Hosts) has(w *worker) bool {
	return w.session != nil && (len(h) == 0 || slices.ContainsFunc(h, func(name string) bool {
		return name != "" && (strings.EqualFold(name, w.host) || strings.EqualFold(name, w.node))
	}))
}

// PlanLoad says who is to load what of a file, so that so many workers hold each block of it: none of it that they hold.
// stripe, blockSize and most, of one range, are bytes.
func (r *Registry) PlanLoad(file, length, blockSize, stripe, most int64, replicas int) []LoadRange {
	return r.PlanLoadWithin(&Tally{}, file, length, blockSize, stripe, most, replicas)
}

// PlanLoadWithin is [Registry.PlanLoad] for one of the files of a load. A worker that the load has filled passes blocks on.
func (r *Registry) PlanLoadWithin(tally *Tally, file, length, blockSize, stripe, most int64, replicas int) []LoadRange {
	r.mu.Lock()
	defer r.mu.Unlock()
	perStripe := max(1, stripe/blockSize)
	var owners []int64
	var blocks []loadBlock
	holdable := func(worker int64) int64 { return r.mu.workers[worker].holdable() }
	for i := int64(0); i*blockSize < length; i++ {
		id, size := wire.BlockID(file, i), BlockLength(i, blockSize, length)
		if i%perStripe == 0 {
			owners = r.loadersLocked(tally.Hosts, id, length)
		}
		b := loadBlock{off: i * blockSize, length: size, owners: tally.roomyFirst(owners, size, holdable)}
		for _, h := range r.mu.locations.ofBlock(id) {
			if !h.near && h.bytes >= size && tally.Hosts.has(r.mu.workers[h.worker]) {
				b.holders = append(b.holders, h.worker)
				tally.found(h.worker, file, size)
			}
		}
		for _, w := range b.loaders(replicas) {
			tally.add(w, size)
		}
		blocks = append(blocks, b)
	}
	return planLoad(blocks, most, replicas)
}

// loadersLocked are the live workers, in the order in which they are to hold a block of a file of
// that length.
func (r *Registry) loadersLocked(on Hosts, block, length int64) (ids []int64) {
	for _, w := range r.ownersLocked(block, length, len(r.mu.workers)) {
		if on.has(w) {
			ids = append(ids, w.id)
		}
	}
	return ids
}

// loadBlock is a block to be loaded.
type loadBlock struct {
	off, length int64
	holders     []int64 // live, of all of it
	owners      []int64 // that should hold it, the first ones first
}

// loaders are the workers that are to load a block, so that so many hold it.
func (b loadBlock) loaders(replicas int) (to []int64) {
	for _, w := range b.owners {
		if len(b.holders)+len(to) < max(1, replicas) && !slices.Contains(b.holders, w) {
			to = append(to, w)
		}
	}
	return to
}

// planLoad gives each block to as many workers as lack it. Blocks in a row that are for the same workers make one range, cut
// where it gets too long.
func planLoad(blocks []loadBlock, most int64, replicas int) (ranges []LoadRange) {
	for _, b := range blocks {
		to := b.loaders(replicas)
		if len(to) == 0 && len(b.holders) > 0 {
			continue // enough have it, or there are no more workers
		}
		for off, end := b.off, b.off+b.length; off < end; {
			n := min(most, end-off)
			if last := len(ranges) - 1; last >= 0 && ranges[last].Off+ranges[last].Len == off && ranges[last].Len+n <= most && slices.Equal(ranges[last].Workers, to) {
				ranges[last].Len += n
			} else {
				ranges = append(ranges, LoadRange{Off: off, Len: n, Workers: slices.Clone(to)})
			}
			off += n
		}
	}
	return ranges
}

// AnotherLoaderOn is one of some workers, for a range that was given to one which is gone, and to others: that one only if it is back, and
// nobody else is there. length is the file's. It is 0 if no worker lives, and -1 if all that do are among the others.
func (r *Registry) AnotherLoaderOn(on Hosts, block, length, gone int64, others []int64) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return anotherLoader(r.loadersLocked(on, block, length), gone, others)
}

func anotherLoader(able []int64, gone int64, others []int64) int64 {
	if len(able) == 0 {
		return 0
	}
	free := slices.DeleteFunc(slices.Clone(able), func(w int64) bool { return slices.Contains(others, w) })
	switch {
	case len(free) == 0:
		return -1
	case free[0] == gone && len(free) > 1:
		return free[1]
	}
	return free[0]
}

// OrderLoad tells a worker to load something. It returns the stream that the order went to; nil if there is none, or no room.
func (r *Registry) OrderLoad(worker int64, order *clusterpb.LoadOrder) *Session {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := r.mu.workers[worker]
	if w == nil || w.session == nil || !w.session.sendLocked(&clusterpb.WorkerOrders{Load: order}) {
		return nil
	}
	return w.session
}

// Reports says whether a worker reports on a stream, or on any if that is nil.
func (r *Registry) Reports(worker int64, s *Session) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := r.mu.workers[worker]
	return w != nil && w.session != nil && (s == nil || w.session == s)
}

// Loaders are the live workers that obey orders to load, by id, with their hosts, and how many bytes they can hold.
func (r *Registry) Loaders() (hosts map[int64]string, capacity int64) { return r.LoadersOn(nil) }

// LoadersOn is [Registry.Loaders] among some workers.
func (r *Registry) LoadersOn(on Hosts) (hosts map[int64]string, capacity int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	hosts = make(map[int64]string)
	for id, w := range r.mu.workers {
		if !on.has(w) {
			continue
		}
		hosts[id] = w.host
		for _, t := range w.tiers {
			capacity += t.GetQuota()
		}
	}
	return hosts, capacity
}

// LoadCapacityOn is how many bytes some workers can hold below their high watermarks. Only those count that obey orders to load.
func (r *Registry) LoadCapacityOn(on Hosts) (bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.mu.workers {
		if on.has(w) {
			bytes += w.holdable()
		}
	}
	return bytes
}

// UncachedOn is how many bytes of a file none of some live workers holds, besides near copies.
func (r *Registry) UncachedOn(on Hosts, file, length int64) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, holders := range r.mu.locations.ofFile(file) {
		var most int64
		for _, h := range holders {
			if !h.near && on.has(r.mu.workers[h.worker]) {
				most = max(most, h.bytes)
			}
		}
		length -= most
	}
	return max(0, length)
}

package workers

import (
	"cmp"
	"slices"

	"goosefs/internal/wire/clusterpb"
)

// PinOn tells the worker on a stream which files it must not evict, and which it may.
func (r *Registry) PinOn(s *Session, pin, unpin []int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for page := range slices.Chunk(pin, filesPerCommand) {
		s.sendLocked(&clusterpb.WorkerOrders{Pin: page})
	}
	for page := range slices.Chunk(unpin, filesPerCommand) {
		s.sendLocked(&clusterpb.WorkerOrders{Unpin: page})
	}
}

// TrimCopies has workers drop blocks of a file of which others hold as much, in so many copies.
func (r *Registry) TrimCopies(file int64, most int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for block, holders := range r.mu.locations.ofFile(file) {
		live := slices.DeleteFunc(slices.Clone(holders), func(h holder) bool {
			w := r.mu.workers[h.worker]
			return h.near || w.session == nil || w.departure != nil
		})
		slices.SortFunc(live, func(a, b holder) int { return cmp.Or(cmp.Compare(b.bytes, a.bytes), cmp.Compare(a.worker, b.worker)) })
		for _, h := range live[min(most, len(live)):] {
			r.mu.workers[h.worker].session.sendLocked(&clusterpb.WorkerOrders{FreeBlocks: []int64{block}})
		}
	}
}

package workers

import "goosefs/internal/wire"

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

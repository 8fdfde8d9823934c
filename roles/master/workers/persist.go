package workers

import "goosefs/wire/clusterpb"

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

// CachedBytes is how many bytes of a file each worker holds.
func (r *Registry) CachedBytes(file int64) map[int64]int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	held := make(map[int64]int64)
	for _, holders := range r.mu.locations[file] {
		for _, h := range holders {
			if !h.near {
				held[h.worker] += h.bytes
			}
		}
	}
	return held
}

// PersistOn tells a worker to persist files.
func (r *Registry) PersistOn(worker int64, files ...int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if w := r.mu.workers[worker]; w != nil && w.session != nil {
		w.session.sendLocked(&clusterpb.WorkerOrders{Persist: files})
	}
}

// ReadContent says whether there are workers, and all that live take the bytes of small files from the masters.
func (r *Registry) ReadContent() (all bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.mu.workers {
		if w.session != nil && !w.readsContent {
			return false
		}
		all = all || w.session != nil
	}
	return all
}

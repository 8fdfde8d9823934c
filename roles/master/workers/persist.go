package workers

import (
	"goosefs/wire"
	"goosefs/wire/clusterpb"
)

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
	for _, holders := range r.mu.locations.ofFile(file) {
		for _, h := range holders {
			if !h.near {
				held[h.worker] += h.bytes
			}
		}
	}
	return held
}

// Uploaders are the workers that live, and whether each obeys an UploadOrder.
func (r *Registry) Uploaders() map[int64]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	live := make(map[int64]bool)
	for id, w := range r.mu.workers {
		if w.session != nil {
			live[id] = w.uploads
		}
	}
	return live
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
		if w.uploads && w.session != nil && len(w.session.Commands) < cap(w.session.Commands)/2 {
			w.session.sendLocked(&clusterpb.WorkerOrders{Uploads: []*clusterpb.UploadOrder{{Source: file}}})
		}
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

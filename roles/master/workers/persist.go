package workers

import (
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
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

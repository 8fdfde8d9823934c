package workers

import (
	"maps"
	"slices"
	"time"

	"goosefs/wire"
)

// forgetAfter is how many times the timeout of a worker it is still listed after its last report.
const forgetAfter = 100

// GoneWorkers are the workers that have been silent for so long that they need not be listed, with the files that they held.
func (r *Registry) GoneWorkers(now time.Time) map[int64][]int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	gone := make(map[int64][]int64)
	for id, w := range r.mu.workers {
		if w.session != nil || now.Sub(w.lastSeen) <= forgetAfter*r.timeout {
			continue
		}
		files := make(map[int64]bool)
		for block := range w.blocks {
			files[wire.FileID(block)] = true
		}
		gone[id] = slices.Collect(maps.Keys(files))
	}
	return gone
}

// Forget drops a worker and what it held. It returns the worker's host, or nothing if the worker is back.
func (r *Registry) Forget(id int64) (host string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := r.mu.workers[id]
	if w == nil || w.session != nil {
		return ""
	}
	for block := range w.blocks {
		r.setLocationLocked(w, block, holder{})
	}
	delete(r.mu.workers, id)
	return w.host
}

package workers

import "time"

// forgetAfter is how many times the timeout of a worker it is still listed after its last report.
const forgetAfter = 100

// GoneWorkers are the workers that have been silent for so long that they need not be listed, with the files that they held.
func (r *Registry) GoneWorkers(now time.Time) map[int64][]int64 {
	return filesOf(r, func(w *worker) (int64, bool) {
		return w.id, w.session == nil && now.Sub(w.lastSeen) > forgetAfter*r.timeout
	})
}

// Forget drops a worker and what it held. It returns the worker's host, or nothing if the worker is back.
func (r *Registry) Forget(id int64) (host string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := r.mu.workers[id]
	if w == nil || w.session != nil {
		return ""
	}
	r.clearLocationsLocked(w)
	r.mu.locations.removeWorker(w.slot)
	delete(r.mu.workers, id)
	return w.host
}

package workers

import "time"

// Holds reports whether any worker holds something of a file, or did when it was lost.
func (r *Registry) Holds(file int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.locations.hasFile(file)
}

// AllReported reports whether each worker has finished the list of what it holds.
func (r *Registry) AllReported() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.mu.workers {
		if !w.reportedAll && !r.isLost(w, time.Now()) {
			return false
		}
	}
	return true
}

// ByHolder returns those of some files that each live worker holds something of. An order about files needs to go only to these
// workers: what a worker has yet to report is checked when it does.
func (r *Registry) ByHolder(files []int64) map[*Session][]int64 {
	if len(files) == 0 {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	held := make(map[*Session][]int64)
	for _, file := range files {
		for _, holders := range r.mu.locations.ofFile(file) {
			for _, h := range holders {
				if s := r.mu.workers[h.worker].session; s != nil && (held[s] == nil || held[s][len(held[s])-1] != file) {
					held[s] = append(held[s], file)
				}
			}
		}
	}
	return held
}

// FreeOnHolders tells the workers that hold files to drop them.
func (r *Registry) FreeOnHolders(files []int64) {
	for s, held := range r.ByHolder(files) {
		r.FreeFilesOn(s, held)
	}
}

// MarkPersistedOnHolders is [Registry.MarkPersistedOn] for the workers that hold the files.
func (r *Registry) MarkPersistedOnHolders(files []int64) {
	for s, held := range r.ByHolder(files) {
		r.MarkPersistedOn(s, held)
	}
}

package workers

// FillParts reports whether workers live, and all of them can send the parts of an upload to an under file system.
func (r *Registry) FillParts() (all bool) {
	return r.allLive(func(w *worker) bool { return w.fillsParts })
}

// SendRanges reports whether workers live, and all of them know the put and the ranges of an UploadOrder.
func (r *Registry) SendRanges() bool { return r.allLive(func(w *worker) bool { return w.sendsRanges }) }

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

func (r *Registry) allLive(able func(*worker) bool) (all bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.mu.workers {
		if w.session != nil && !able(w) {
			return false
		}
		all = all || w.session != nil
	}
	return all
}

package workers

// FillParts reports whether workers live, and all of them can send the parts of an upload to an under file system.
func (r *Registry) FillParts() (all bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.mu.workers {
		if w.session != nil && !w.fillsParts {
			return false
		}
		all = all || w.session != nil
	}
	return all
}

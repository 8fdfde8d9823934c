package worker

import "sync"

// epochs are the latest that masters have named, by cluster. Each recovery of a cluster begins a new epoch. The worker takes no orders
// from a master of an earlier one.
type epochs struct {
	mu struct {
		sync.Mutex
		latest map[string]uint64
	}
}

func (e *epochs) note(cluster string, epoch uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.latest == nil {
		e.mu.latest = make(map[string]uint64)
	}
	e.mu.latest[cluster] = max(e.mu.latest[cluster], epoch)
}

func (e *epochs) latest(cluster string) uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.mu.latest[cluster]
}

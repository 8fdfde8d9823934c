package core

import (
	"sync"
	"sync/atomic"
)

// PermissionsXattr is the extended attribute of / that says whether the cluster enforces permissions: true or false. So all masters have it,
// and backups do. A cluster without it enforces none.
const PermissionsXattr = "goosefs.permissions"

// Enforcement says whether a master enforces permissions now.
type Enforcement struct {
	on atomic.Bool
	mu struct {
		sync.Mutex
		changed chan struct{} // nil: nobody watches
	}
}

// On reports whether owners and modes count.
func (e *Enforcement) On() bool { return e.on.Load() }

// Watch is [Enforcement.On], and a channel that is closed when that changes.
func (e *Enforcement) Watch() (on bool, changed <-chan struct{}) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.changed == nil {
		e.mu.changed = make(chan struct{})
	}
	return e.On(), e.mu.changed
}

// Update takes over what decide returns. Calls take turns, so an older decision never follows a newer one.
func (e *Enforcement) Update(decide func() bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if on := decide(); e.on.Swap(on) != on && e.mu.changed != nil {
		close(e.mu.changed)
		e.mu.changed = nil
	}
}

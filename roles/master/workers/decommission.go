package workers

import (
	"slices"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
)

// stayingLocked are the live workers that get new data: those that neither leave nor are avoided, if there are any.
func (r *Registry) stayingLocked() (staying []*worker) {
	var live []*worker
	for _, w := range r.mu.workers {
		if w.session != nil {
			live = append(live, w)
		}
	}
	staying = slices.DeleteFunc(slices.Clone(live), func(w *worker) bool { return w.departure != nil })
	if len(staying) == 0 {
		return withoutAvoided(live)
	}
	return withoutAvoided(staying)
}

// Decommission tells the worker at an address, host:port, to leave, or to stay after all. Its host will do if it is alone there.
func (r *Registry) Decommission(address string, stay bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	var found []*worker
	for _, w := range r.mu.workers {
		if w.session != nil && (wire.HostPort(w.host, w.port) == address || w.host == address) {
			found = append(found, w)
		}
	}
	switch {
	case len(found) == 0:
		return &metastore.Error{Text: "there is no live worker " + address, Err: errorAt("decommission", address, syscall.ENOENT)}
	case len(found) > 1:
		return errorAt("decommission", "one of several workers on "+address, syscall.EINVAL)
	case !found[0].session.sendLocked(&clusterpb.WorkerOrders{Leave: !stay, Stay: stay}):
		return errorAt("decommission", "worker "+address, syscall.EAGAIN)
	}
	return nil
}

package workers

import (
	"fmt"

	"goosefs/wire"
	"goosefs/wire/clusterpb"
)

// CheckUnique refuses the first report of a worker whose id is that of one that reports from another address. The id is on a worker's disks, so a
// cloned host has it, too. A worker that has only moved gets in once its earlier connection has ended or is silent.
func (r *Registry) CheckUnique(in *clusterpb.WorkerReport) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := r.mu.workers[in.GetWorkerId()]
	if w == nil || w.session == nil || w.silent || w.host == in.GetHost() && w.port == int(in.GetRpcPort()) {
		return nil
	}
	return fmt.Errorf("the worker at %s has the same id, so the cache folders of one are a copy of the other's. On the host that is the copy, "+
		"stop the worker, run goosefs formatWorker with the same tiers, and start it again", wire.HostPort(w.host, w.port))
}

package workers

import (
	"fmt"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

// refusedFor is how long a refusal counts. A worker that is refused tries again every second or two.
const refusedFor = 10 * time.Second

// refusal is the last one of a worker.
type refusal struct {
	id int64
	at time.Time
}

// CheckUnique refuses the first report of a worker whose id is that of one that reports from another address. The id is on a worker's disks, so a
// cloned host has it, too. A worker that has only moved gets in once its earlier connection has ended or is silent.
func (r *Registry) CheckUnique(in *clusterpb.WorkerReport) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := r.mu.workers[in.GetWorkerId()]
	from := wire.HostPort(in.GetHost(), int(in.GetRpcPort()))
	delete(r.mu.clones, from)
	if w == nil || w.session == nil || w.silent || w.host == in.GetHost() && w.port == int(in.GetRpcPort()) {
		return nil
	}
	if r.mu.clones == nil {
		r.mu.clones = make(map[string]refusal)
	}
	r.mu.clones[from] = refusal{w.id, time.Now()}
	return fmt.Errorf("the worker at %s has the same id, so the cache folders of one are a copy of the other's. On the host that is the copy, "+
		"stop the worker, run goosefs formatWorker with the same tiers, and start it again", wire.HostPort(w.host, w.port))
}

// Clones maps the address of each worker that is being refused to that of the worker which has its id.
func (r *Registry) Clones(now time.Time) map[string]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	clones := make(map[string]string)
	for from, refused := range r.mu.clones {
		if w := r.mu.workers[refused.id]; w == nil || now.Sub(refused.at) > refusedFor {
			delete(r.mu.clones, from)
		} else {
			clones[from] = wire.HostPort(w.host, w.port)
		}
	}
	return clones
}

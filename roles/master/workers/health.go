package workers

import (
	"fmt"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
)

// A worker is silent when so many of its reports are overdue, and so much time has passed.
const (
	silentReports = 5
	silentAfter   = 10 * time.Second
)

// overdue reports whether a connected worker should have reported by now.
func (w *worker) overdue(now time.Time) bool {
	every := time.Duration(w.health.GetReportIntervalMs()) * time.Millisecond
	return w.session != nil && every > 0 && now.Sub(w.lastSeen) > max(silentAfter, silentReports*every)
}

// avoided reports whether a live worker is chosen only if no other one is there.
func (w *worker) avoided() bool { return w.silent || w.health.GetUnfit() }

// serves reports whether a worker can be expected to give the bytes that it holds.
func (w *worker) serves() bool {
	onlyDiskHangs := slices.ContainsFunc(w.health.GetDisks(), func(d *clusterpb.WorkerHealth_Disk) bool {
		return d.GetState() == "hung" && (d.GetSpool() || w.health.GetUnfit())
	})
	return w.session != nil && !w.silent && !onlyDiskHangs
}

// withoutAvoided returns the workers that are not avoided, or all if each is.
func withoutAvoided(all []*worker) []*worker {
	if fit := slices.DeleteFunc(slices.Clone(all), (*worker).avoided); len(fit) > 0 {
		return fit
	}
	return all
}

// retiredLocked reports whether a worker without a session is not expected back: it was dismissed, or one with other disks has its address.
func (r *Registry) retiredLocked(w *worker) bool {
	if w.session != nil {
		return false
	}
	if w.dismissed || w.departure.GetDismissed() && w.departure.GetDone() {
		return true
	}
	for _, other := range r.mu.workers {
		if other != w && other.host == w.host && other.port == w.port && (other.session != nil || other.lastSeen.After(w.lastSeen)) {
			return true
		}
	}
	return false
}

// loseAtLocked declares the workers at an address lost, because one with other disks has it now. A host that lost power has ended no stream.
func (r *Registry) loseAtLocked(host string, port int) {
	for _, w := range r.mu.workers {
		if w.host == host && w.port == port {
			w.session = nil
		}
	}
}

// Dismiss stops listing the lost workers at an address, host:port or host, and reports whether there were any. It does nothing if a
// worker lives there. What they held is remembered, so files that only they have are still reported.
func (r *Registry) Dismiss(address string) (found bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var lost []*worker
	for _, w := range r.mu.workers {
		if wire.HostPort(w.host, w.port) != address && w.host != address {
			continue
		}
		if w.session != nil {
			return false
		}
		lost = append(lost, w)
	}
	for _, w := range lost {
		w.dismissed = true
	}
	return len(lost) > 0
}

// Stranded is a block that a worker keeps as the only copy and cannot serve.
type Stranded struct {
	Block  int64
	Worker string // host:port
}

// Stranded lists the blocks that workers which cannot serve have reported as not persisted, and that no other worker can serve. Some
// may be persisted or removed by now: see [Registry.Settle].
func (r *Registry) Stranded() (blocks []Stranded) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.mu.workers {
		if w.serves() {
			continue
		}
		for block := range w.kept {
			served := slices.ContainsFunc(r.mu.locations.ofBlock(block), func(h holder) bool {
				return h.bytes >= r.mu.locations.held(block, w.slot).bytes && r.mu.workers[h.worker].serves()
			})
			if !served {
				blocks = append(blocks, Stranded{block, wire.HostPort(w.host, w.port)})
			}
		}
	}
	return blocks
}

// Settle notes that blocks need no copy on a worker any more.
func (r *Registry) Settle(blocks []int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, block := range blocks {
		for _, h := range r.mu.locations.ofBlock(block) {
			delete(r.mu.workers[h.worker].kept, block)
		}
	}
}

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

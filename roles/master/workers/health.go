package workers

import (
	"slices"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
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

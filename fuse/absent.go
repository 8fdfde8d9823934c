package fuse

import (
	"sync"
	"time"
)

// absentNames are names that were looked up in vain. A writable mount keeps them from the kernel: that would believe them for as long as
// a request in their directory runs, and before Linux 6.6 even after a mkdir has failed because another host was faster.
type absentNames struct {
	mu    sync.Mutex
	names map[dirEntry]absence
}

type dirEntry struct {
	dir  uint64
	name string
}

type absence struct {
	asked   moment
	learned time.Time
}

const absentMax = 10_000

func (a *absentNames) add(dir uint64, name string, asked moment) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.names == nil || len(a.names) >= absentMax {
		a.names = make(map[dirEntry]absence)
	}
	a.names[dirEntry{dir, name}] = absence{asked, time.Now()}
}

func (a *absentNames) drop(dir uint64, name string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.names, dirEntry{dir, name})
}

// knownAbsent says whether it may be believed that directory n has no such name.
func (n node) knownAbsent(name string) bool {
	a := &n.m.absent
	a.mu.Lock()
	last, known := a.names[dirEntry{n.id, name}]
	a.mu.Unlock()
	if !known || time.Since(last.learned) >= min(n.m.opts.NegativeTimeout, n.m.nameTimeout()) || !n.confirms(last.asked) {
		return false
	}
	_, has := n.m.nodes.child(n.id, name)
	return !has
}

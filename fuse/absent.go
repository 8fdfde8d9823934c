package fuse

import (
	"time"
)

// absentNames are names that were looked up in vain. A writable mount keeps them from the kernel: that would believe them for as long as
// a request in their directory runs, and before Linux 6.6 even after a mkdir has failed because another host was faster.
type absentNames = lockedMap[dirEntry, absence]

type dirEntry struct {
	dir  uint64
	name string
}

type absence struct {
	asked   moment
	learned time.Time
}

const absentMax = 10_000

// knownAbsent says whether it may be believed that directory n has no such name.
func (n node) knownAbsent(name string) bool {
	last := n.m.absent.of(dirEntry{n.id, name})
	if last.learned.IsZero() || time.Since(last.learned) >= min(n.m.opts.NegativeTimeout, n.m.nameTimeout()) || !n.confirms(last.asked) {
		return false
	}
	_, has := n.m.nodes.child(n.id, name)
	return !has
}

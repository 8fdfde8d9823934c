package master

import (
	"slices"
	"syscall"
	"time"
)

// forgetWorkers drops workers that are gone for good from the reports. One that has the only copy of a file stays, because
// it is named to those who miss the file.
func (m *Master) forgetWorkers(now time.Time) {
	for id, files := range m.registry.GoneWorkers(now) {
		if slices.ContainsFunc(files, func(file int64) bool { return m.missing(file, now) }) {
			continue
		}
		if host := m.registry.Forget(id); host != "" {
			m.log.Info("a lost worker is no longer listed", "worker", host, "id", id)
		}
	}
}

// missing says whether a file has lost blocks that no under file system has.
func (m *Master) missing(file int64, now time.Time) bool {
	n, _, err := m.store.Get(file)
	if err != nil {
		return errnoOf(err) != syscall.ENOENT
	}
	_, lost := m.firstLostBlock(&n, now)
	return lost
}

package master

import (
	"slices"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/core"
)

// forgetWorkers drops workers that are gone for good from the reports. One that has the only copy of a file stays, because
// it is named to those who miss the file.
func forgetWorkers(co *core.Core, now time.Time) {
	for id, files := range co.Workers.GoneWorkers(now) {
		if slices.ContainsFunc(files, func(file int64) bool { return hasLostBlocks(co, file, now) }) {
			continue
		}
		if host := co.Workers.Forget(id); host != "" {
			co.Log.Info("a lost worker is no longer listed", "worker", host, "id", id)
		}
	}
}

// hasLostBlocks says whether a file has lost blocks that no under file system has.
func hasLostBlocks(co *core.Core, file int64, now time.Time) bool {
	n, _, err := co.Store.Get(file)
	if err != nil {
		return metastore.ErrnoOf(err) != syscall.ENOENT
	}
	_, lost := co.FirstLostBlock(&n, now)
	return lost
}

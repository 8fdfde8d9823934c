package core

import (
	"log/slog"
	"sync/atomic"

	"goosefs/metastore"
)

// rivalCuts logs and counts the patches by which one host that has written a whole file cuts off the rest of another host's longer
// version. No call fails for that, so this is the only trace of the lost bytes. draft/rival.go has the conditions.
type rivalCuts struct {
	count, bytes atomic.Int64
}

// Record is called with a file before and after an applied cut.
func (r *rivalCuts) Record(log *slog.Logger, before metastore.File, after *metastore.Inode) {
	if lost := before.Length - after.Length; lost > 0 && after.Revision == before.Revision+1 { // otherwise the call was a repetition
		r.count.Add(1)
		r.bytes.Add(lost)
		log.Warn("two hosts have each written a whole file: the later one has cut off the rest of the other", "path", before.Path, "lost", lost)
	}
}

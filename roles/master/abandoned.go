package master

import (
	"context"
	"time"

	"goosefs/internal/retry"
	"goosefs/roles/master/core"
)

// collectAbandoned removes files that were created and neither completed nor removed, once nobody has written them for as
// long as the options say: a program that died, or gave up and told nobody. Their names would be taken for ever.
//
// A worker says which files are being written on it. How long nobody did so is known to a leader since it leads.
func collectAbandoned(co *core.Core, t *core.Term) {
	began := co.Now()
	touched := make(map[int64]time.Time) // by file: when it was seen to be written
	for retry.For(t.Ctx, co.Options.AbandonedAfter/8) {
		files, err := co.Store.Unfinished(t.Ctx)
		if err != nil {
			continue
		}
		now, written, left := co.Now(), co.Workers.FilesBeingWritten(), make(map[int64]time.Time)
		for _, id := range files {
			seen, known := touched[id]
			switch {
			case written[id]:
				seen = now
			case !known:
				seen = began
			}
			left[id] = seen
			if now.Sub(seen) > co.Options.AbandonedAfter {
				removeAbandoned(t.Ctx, co, id, now)
			}
		}
		touched = left
	}
}

// removeAbandoned removes a file that nobody writes, if it is not complete and old enough.
func removeAbandoned(ctx context.Context, co *core.Core, id int64, now time.Time) {
	n, p, err := co.Store.Get(id)
	if err != nil || n.Completed || now.UnixMilli()-n.CreateTime <= co.Options.AbandonedAfter.Milliseconds() {
		return
	}
	if co.RemoveUnfinished(ctx, id) {
		co.Log.Info("removed an abandoned file: it was never completed", "path", p)
	}
}

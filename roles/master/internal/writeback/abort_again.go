package writeback

import (
	"context"
	"time"

	"goosefs/internal/uploads"
	"goosefs/roles/master/internal/sleep"
)

// partsLand is how long a part may still arrive after its worker was told to stop. A bucket may keep a part that it was receiving when its
// upload was aborted, so such an upload is aborted a second time.
const partsLand = 2 * time.Second

// mayGetParts reports whether a part of an early upload may be on its way. A new leader cannot know.
func (l *Log) mayGetParts(seq uint64) bool {
	u := l.early.of(l.ctx, seq)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.early.mu.Lock()
	defer l.early.mu.Unlock()
	for _, p := range u.parts {
		if p.inFlight() || p.receipt == "" {
			return true
		}
	}
	return seq <= l.mu.inherited
}

// abortAgain makes the second abort of an early upload. Its record stays until then, so a new leader repeats both.
func (t *try) abortAgain(s store, k *task) error {
	if sleep.For(t.ctx, partsLand); t.ctx.Err() != nil {
		return context.Cause(t.ctx)
	}
	return s.Cancel(t.ctx, draftOf(k.Record), k.upload)
}

// abortAgainLater makes that of a put that was stopped. The change that has stopped it does not wait.
func (t *try) abortAgainLater(k *task) {
	l, d, upload := t.Log, draftOf(k.Record), k.upload
	if upload == "" {
		return
	}
	l.running.Go(func() {
		if sleep.For(l.ctx, partsLand); l.ctx.Err() == nil && l.mountOf(t.mount.ID).ID != 0 {
			_ = l.useBucket(l.mountOf(t.mount.ID), func(s store, _ uploads.Bucket) error { return s.Cancel(l.ctx, d, upload) }) // the first one counts
		}
	})
}

package writeback

import (
	"context"
	"time"

	"goosefs/internal/retry"
	"goosefs/ufs"
	"goosefs/ufs/uploads"
)

// A bucket may keep a part that it was receiving or copying when its upload was aborted, so such an upload is aborted again.
const (
	partsLand  = 2 * time.Second  // how long a part may still arrive after its worker was told to stop
	copiesLand = 30 * time.Second // the same for a part that a busy store copies, which nothing stops
)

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

// abortAgain makes the second abort of an upload. Its record stays until then, so a new leader repeats it. Nothing waits for the third.
func (t *try) abortAgain(s store, k *task) error {
	retry.For(t.ctx, partsLand)
	if t.ctx.Err() != nil {
		return context.Cause(t.ctx)
	}
	l, d, upload := t.Log, draftOf(k.Record), k.upload
	l.running.Go(func() {
		retry.For(l.ctx, copiesLand)
		if m := l.mountOf(t.mount.ID); l.ctx.Err() == nil && m.ID != 0 {
			_ = l.useBucket(m, func(s store, _ uploads.Bucket) error { return s.Cancel(l.ctx, d, upload) })
		}
	})
	return s.Cancel(t.ctx, d, upload)
}

// abort aborts the upload of a record. That of a stray one was aborted before, or its leader is gone.
func (t *try) abort(s store, k *task) error {
	if k.Token == strayToken {
		return t.abortAgain(s, k)
	}
	twice := k.Early != 0 && (k.File != 0 || t.mayGetParts(k.Seq)) // after its patch, a put sends parts too
	err := ufs.CancelUpload(t.ctx, s.plain, draftOf(k.Record), k.upload)
	if k.Early != 0 {
		t.freeStaged(k.Seq)
	}
	if err == nil && twice {
		err = t.abortAgain(s, k)
	}
	return err
}

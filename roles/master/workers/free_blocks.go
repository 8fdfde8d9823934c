package workers

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"goosefs/metastore"
)

// Free orders are given again after freeAgain to those that still hold something, for somebody may have read it
// meanwhile; it is given up when for freePatience nothing went.
const (
	freeRetryInterval = time.Second
	commandTimeout    = 10 * time.Second
)

// freeRequest is one call to free files: which workers were told, and what they still hold.
type freeRequest struct {
	files   []int64
	sent    map[*Session]uint64 // the number of the order
	cached  []int64             // by a worker that lives, as it reports
	pending int                 // workers that live and have not carried out the order
}

// FreeAndWait has all live workers drop files, and waits until each has done so and none holds a byte of them. A worker may
// hold what it has not reported yet: therefore all are told, whatever is known of them.
func (r *Registry) FreeAndWait(ctx context.Context, path string, files []int64) error {
	if len(files) == 0 {
		return nil
	}
	again := time.NewTicker(freeRetryInterval)
	defer again.Stop()
	patience := time.NewTimer(commandTimeout)
	defer patience.Stop()
	f := &freeRequest{files: files, cached: files, sent: make(map[*Session]uint64)}
	changed := r.advance(f)
	for f.pending > 0 || len(f.cached) > 0 {
		before := f.pending + len(f.cached)
		select {
		case <-changed:
		case <-again.C:
			r.free(f.cached, true)
		case <-patience.C:
			return &metastore.Error{Text: fmt.Sprintf("%d files of %s are still held by workers", max(1, len(f.cached)), path), Err: errorAt("free", path, syscall.EBUSY)}
		case <-ctx.Done():
			return ctx.Err()
		}
		if changed = r.advance(f); f.pending+len(f.cached) < before {
			patience.Reset(commandTimeout)
		}
	}
	return nil
}

// advance tells live workers that have not been told, and looks how far the others are. The channel closes when there
// is news.
func (r *Registry) advance(f *freeRequest) (changed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f.pending = 0
	for _, w := range r.mu.workers {
		if w.session == nil {
			continue
		}
		number, told := f.sent[w.session]
		if !told && w.session.sendFreeLocked(f.files, true) {
			number = w.session.sent
			f.sent[w.session], told = number, true
		}
		if !told || w.session.acked < number {
			f.pending++
		}
	}
	var held []int64
	for _, file := range f.cached {
		if r.cachedLocked(file) {
			held = append(held, file)
		}
	}
	f.cached = held
	return r.mu.changed
}

// cachedLocked says whether a worker that lives holds something of the file.
func (r *Registry) cachedLocked(file int64) bool {
	for _, holders := range r.mu.locations.ofFile(file) {
		for _, h := range holders {
			if w := r.mu.workers[h.worker]; w.session != nil {
				return true
			}
		}
	}
	return false
}

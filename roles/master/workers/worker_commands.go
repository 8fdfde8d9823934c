package workers

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"

	"google.golang.org/protobuf/proto"
)

// sendLocked leaves an order for the stream; false if there is no room for it. A worker that does not take its orders is
// told to report anew when it gets to it: what it should not have is found then.
func (s *Session) sendLocked(order *clusterpb.WorkerOrders) (fits bool) {
	order = proto.CloneOf(order)
	order.Number = s.sent + 1
	select {
	case s.Commands <- order:
		s.sent++
		return true
	default:
	}
	s.wantsFullReport = true
	s.wakeLocked()
	return false
}

// RunOnAll has all workers that live carry out an order, and returns when they have.
func (r *Registry) RunOnAll(ctx context.Context, order *clusterpb.WorkerOrders) error {
	patience := time.NewTimer(commandTimeout)
	defer patience.Stop()
	told := make(map[*Session]uint64)
	for {
		busy, changed := r.sendToAll(order, told)
		if busy == 0 {
			return nil
		}
		select {
		case <-changed:
		case <-patience.C:
			return &metastore.Error{Text: fmt.Sprintf("%d workers did not confirm the command in time", busy), Err: errorAt("order", "workers", syscall.ETIMEDOUT)}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Tell has all workers that live carry out an order, without waiting for them.
func (r *Registry) Tell(order *clusterpb.WorkerOrders) { r.sendToAll(order, make(map[*Session]uint64)) }

// sendToAll tells live workers that have not been told, and counts those that are not done. The channel closes when there
// is news.
func (r *Registry) sendToAll(order *clusterpb.WorkerOrders, told map[*Session]uint64) (busy int, changed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.mu.workers {
		if w.session == nil {
			continue
		}
		number, known := told[w.session]
		if !known && w.session.sendLocked(order) {
			number, known = w.session.sent, true
			told[w.session] = number
		}
		if !known || w.session.acked < number {
			busy++
		}
	}
	return busy, r.mu.changed
}

// MarkPersistedOn tells the worker on a stream that files are in the under file system: it need not keep them any more. A worker that
// misses this is told when it next reports that it keeps them.
func (r *Registry) MarkPersistedOn(s *Session, files []int64) {
	if len(files) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	s.sendLocked(&clusterpb.WorkerOrders{LetGo: files})
}

// BlockLength is how long block i of a file is.
func BlockLength(i, blockSize, length int64) int64 {
	return max(0, min(blockSize, length-i*blockSize))
}

// CheckLength refuses a length of a file that is only cached if the blocks that workers hold belie it. Blocks that nobody
// has are none of its business: a file may be complete that was never written.
func (r *Registry) CheckLength(path string, file, blockSize, length int64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for block, holders := range r.mu.locations.ofFile(file) {
		i, right := wire.BlockIndex(block), false
		for _, h := range holders {
			right = right || h.bytes == BlockLength(i, blockSize, length)
		}
		if !right && len(holders) > 0 {
			return &metastore.Error{
				Text: fmt.Sprintf("Invalid file length %d: block %d of %s was written with %d bytes, not %d", length, i, path, holders[0].bytes, BlockLength(i, blockSize, length)),
				Err:  errorAt("complete", path, syscall.EINVAL),
			}
		}
	}
	return nil
}

// FreeWrongLength has workers drop blocks that are not as long as the file says: what is left of a try that failed.
func (r *Registry) FreeWrongLength(file, blockSize, length int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for block, holders := range r.mu.locations.ofFile(file) {
		for _, h := range holders {
			if w := r.mu.workers[h.worker]; w.session != nil && h.bytes != BlockLength(wire.BlockIndex(block), blockSize, length) {
				w.session.sendLocked(&clusterpb.WorkerOrders{FreeBlocks: []int64{block}})
			}
		}
	}
}

// FilesBeingWritten are the files that clients write on workers that live, or that those bring into the under file system.
func (r *Registry) FilesBeingWritten() map[int64]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	files := make(map[int64]bool)
	for _, w := range r.mu.workers {
		if w.session != nil {
			for _, id := range w.writing {
				files[id] = true
			}
		}
	}
	return files
}

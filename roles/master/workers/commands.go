package workers

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/paths"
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

// Retain has each block of a version cached, and not evicted, by the worker that readers would ask first.
func (r *Registry) Retain(p metastore.Part, stripe int64) {
	blocks, _ := r.Locate(p.ID, p.Length, p.BlockSize, stripe)
	byWorker := map[int64][]int64{}
	for i, at := range blocks {
		if len(at) > 0 {
			byWorker[at[0].Worker] = append(byWorker[at[0].Worker], int64(i))
		}
	}
	for id, blocks := range byWorker {
		r.OrderOn(id, &clusterpb.WorkerOrders{Retain: []*clusterpb.RetainOrder{{FileId: p.ID, Blocks: blocks}}})
	}
}

// Unretain takes [Registry.Retain] back.
func (r *Registry) Unretain(file int64) {
	for id := range r.Live() {
		r.OrderOn(id, &clusterpb.WorkerOrders{Retain: []*clusterpb.RetainOrder{{FileId: file}}})
	}
}

// Retained says whether workers that live retain all blocks of a version, and otherwise why one of them cannot, if one has failed.
func (r *Registry) Retained(p metastore.Part) (done bool, failure string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	blocks := map[int64]bool{}
	failure = "no worker is running"
	for _, w := range r.mu.workers {
		if w.session != nil {
			failure = ""
			break
		}
	}
	for _, w := range r.mu.workers {
		for _, told := range w.retained {
			switch {
			case w.session == nil || told.GetFileId() != p.ID:
			case told.GetFailure() != "":
				failure = w.host + ": " + told.GetFailure()
			default:
				for _, i := range told.GetBlocks() {
					blocks[i] = true
				}
			}
		}
	}
	if int64(len(blocks))*p.BlockSize >= p.Length {
		return true, ""
	}
	return false, failure
}

// PinOn tells the worker on a stream which files it must not evict, and which it may.
func (r *Registry) PinOn(s *Session, pin, unpin []int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for page := range slices.Chunk(pin, filesPerCommand) {
		s.sendLocked(&clusterpb.WorkerOrders{Pin: page})
	}
	for page := range slices.Chunk(unpin, filesPerCommand) {
		s.sendLocked(&clusterpb.WorkerOrders{Unpin: page})
	}
}

// TrimCopies has workers drop blocks of a file of which others hold as much, in so many copies.
func (r *Registry) TrimCopies(file int64, most int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for block, holders := range r.mu.locations.ofFile(file) {
		live := slices.DeleteFunc(slices.Clone(holders), func(h holder) bool {
			w := r.mu.workers[h.worker]
			return h.near || w.session == nil || w.departure != nil
		})
		slices.SortFunc(live, func(a, b holder) int { return cmp.Or(cmp.Compare(b.bytes, a.bytes), cmp.Compare(a.worker, b.worker)) })
		for _, h := range live[min(most, len(live)):] {
			r.mu.workers[h.worker].session.sendLocked(&clusterpb.WorkerOrders{FreeBlocks: []int64{block}})
		}
	}
}

// TellShares tells the worker on a stream the shares of the cache, unless it knows them.
func (r *Registry) TellShares(s *Session, list []paths.Share) {
	r.mu.Lock()
	defer r.mu.Unlock()
	told := &clusterpb.CacheShares{}
	var capacity int64
	if len(list) > 0 {
		for _, w := range r.stayingLocked() {
			capacity += w.quota()
		}
	}
	for _, one := range list {
		share := &clusterpb.CacheShare{Path: one.Path, Min: int32(one.Min), Max: int32(one.Max), Priority: int32(one.Priority)}
		if one.Max < 100 {
			share.Largest = max(1, capacity/100*int64(one.Max))
		}
		told.Shares = append(told.Shares, share)
	}
	if (s.shares == nil || !proto.Equal(s.shares, told)) && s.sendLocked(&clusterpb.WorkerOrders{Shares: told}) {
		s.shares = told
	}
}

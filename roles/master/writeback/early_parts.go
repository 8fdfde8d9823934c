package writeback

import (
	"cmp"
	"context"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/ufs/uploads"
)

// earlyAnswer is how long a mount's call waits for parts. Its next one brings those that have filled meanwhile.
const earlyAnswer = 50 * time.Millisecond

// earlyPart is one try to send a part.
type earlyPart struct {
	source, offset, size int64
	staged               bool          // its source serves nothing else
	over                 chan struct{} // closed when the rest is set
	receipt, failure     string
}

func newEarlyPart(p *clusterpb.EarlyPart) *earlyPart {
	return &earlyPart{source: p.GetSource(), offset: p.GetOffset(), size: p.GetSize(), over: make(chan struct{})}
}

// is reports whether the try, which may be nil, sends those bytes.
func (p *earlyPart) is(named *clusterpb.EarlyPart) bool {
	return p != nil && p.source == named.GetSource() && p.offset == named.GetOffset() && p.size == named.GetSize()
}

func (p *earlyPart) inFlight() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.over:
		return false
	default:
		return true
	}
}

// partsOrder is the parts that begin in one block, or all that are taken from the file's version.
type partsOrder struct {
	worker int64
	file   metastore.Record // describes their source
	stored bool             // the store has that
	ranges []*clusterpb.PartRange
	parts  []*earlyPart
}

// Send starts those of some parts that can start, and returns those that have ended. The mount names a part until then.
func (e *EarlyUploads) Send(ctx context.Context, req *clusterpb.EarlyUpload, f metastore.File, blockSize int64) (*clusterpb.EarlyUpload, error) {
	r, u, err := e.open(req)
	if err == nil && req.GetPinned() {
		r, err = e.pin(ctx, r)
	}
	if err != nil {
		return nil, err
	}
	e.noteWriter(u)
	m := e.mountOf(r.Mount)
	if err := e.useBucket(m, func(_ store, bucket uploads.Bucket) error { return checkParts(bucket, r, req.GetParts()) }); err != nil {
		return nil, err
	}
	if e.Workers.AnyLive() {
		for _, o := range e.planParts(r, u, req, e.orderOfVersion(r, f), blockSize) {
			go e.sendParts(u, m, o, !req.GetThrough())
		}
	}
	answer := e.endedParts(ctx, u, req)
	answer.Pinned, answer.Recalled = r.Binding == metastore.Pinned, u.recalls.Load() > 0
	return answer, nil
}

// orderOfVersion begins the order for the parts that an upload takes from the published version of its file. It is nil if no worker can make them.
func (e *EarlyUploads) orderOfVersion(r *metastore.Record, f metastore.File) *partsOrder {
	o := &partsOrder{file: sourceOf(r, f.ID, f.BlockSize), stored: f.Persistence == metastore.Persisted}
	o.file.Length = f.Length
	if f.Patched {
		o.file.Patched = f.FileNumber()
	}
	if f.Length == 0 {
		return nil
	}
	var err error
	if o.worker, err = e.senders.chooseHolder(&o.file); err != nil {
		return nil
	}
	return o
}

func sourceOf(upload *metastore.Record, id, blockSize int64) metastore.Record {
	return metastore.Record{Seq: upload.Seq, Mount: upload.Mount, Name: upload.Name, Upload: upload.Upload, File: id, BlockSize: blockSize}
}

func checkParts(bucket uploads.Bucket, r *metastore.Record, parts []*clusterpb.EarlyPart) error {
	layout, err := bucket.LayoutOf(r.Upload)
	if err != nil {
		return err
	}
	for _, p := range parts {
		if i := int(p.GetIndex()); i < 0 || i >= uploads.MaxParts || p.GetSize() <= 0 || p.GetSize() > layout.Size(i) || p.GetOffset() < 0 || p.GetOffset() > layout.Start(i) {
			return errorf(r.Name, syscall.EINVAL, "invalid part %d of %d bytes", i, p.GetSize())
		}
	}
	return nil
}

// planParts notes the parts as in flight whose bytes workers can read, and returns their orders.
func (e *EarlyUploads) planParts(r *metastore.Record, u *earlyUpload, req *clusterpb.EarlyUpload, version *partsOrder, blockSize int64) map[int64]*partsOrder {
	e.mu.Lock()
	defer e.mu.Unlock()
	orders := map[int64]*partsOrder{} // by block; the version's has 0
	for _, p := range req.GetParts() {
		if before := u.parts[p.GetIndex()]; before.is(p) || before.inFlight() {
			continue
		}
		block, end := int64(0), p.GetOffset()+p.GetSize()
		if version != nil && p.GetSource() == version.file.File && end <= version.file.Length {
			orders[block] = version
		} else if worker, cached := e.holderOfPart(p, blockSize); cached && e.Store.Reserved(p.GetSource()) {
			block = wire.BlockID(p.GetSource(), p.GetOffset()/blockSize)
			orders[block] = cmp.Or(orders[block], &partsOrder{worker: worker, file: sourceOf(r, p.GetSource(), blockSize)})
		} else {
			continue
		}
		o := orders[block]
		u.parts[p.GetIndex()] = newEarlyPart(p)
		u.parts[p.GetIndex()].staged = req.GetThrough() && block != 0
		o.file.Length = max(o.file.Length, end)
		o.ranges = append(o.ranges, &clusterpb.PartRange{Index: p.GetIndex(), Offset: p.GetOffset(), Size: p.GetSize()})
		o.parts = append(o.parts, u.parts[p.GetIndex()])
	}
	return orders
}

// holderOfPart returns the worker that has the start of a part, if workers have all of it.
func (e *EarlyUploads) holderOfPart(p *clusterpb.EarlyPart, blockSize int64) (worker int64, cached bool) {
	for i := (p.GetOffset() + p.GetSize() - 1) / blockSize; i >= p.GetOffset()/blockSize; i-- {
		if worker, cached = e.Workers.HolderOf(wire.BlockID(p.GetSource(), i)); !cached {
			break
		}
	}
	return worker, cached
}

func (e *EarlyUploads) sendParts(u *earlyUpload, m metastore.Mount, o *partsOrder, early bool) {
	var answer *clusterpb.PersistedRequest
	body, err := e.Leader.UploadOrder(m, &o.file)
	if err == nil {
		body.Source.Upload, body.Ranges, body.Early, body.Stored = o.file.Upload, o.ranges, early, o.stored
		answer, err = e.senders.delegate(u.ctx, &order{worker: o.worker, file: o.file.File}, body)
	}
	if err == nil && e.noteAnswer(u, answer) {
		e.Logger.Warn("the under file system has lost an upload", "mount", m.Path, "name", o.file.Name)
		e.giveUp(o.file.Seq)
	}
	failure := cmp.Or(answer.GetFailure(), "the worker has not sent the part")
	if err != nil {
		failure = err.Error()
	}
	for i, p := range o.parts {
		if i < len(answer.GetReceipts()) {
			p.receipt = answer.GetReceipts()[i]
		}
		if p.receipt == "" {
			p.failure = failure
		}
		close(p.over)
	}
}

// missingFor is how long a store has to deny that it has an upload. One that is starting may do so wrongly, and an abort cannot be undone.
const missingFor = 5 * time.Second

// noteAnswer takes note of what came of an order of parts, and reports whether the upload is lost.
func (e *EarlyUploads) noteAnswer(u *earlyUpload, answer *clusterpb.PersistedRequest) (lost bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if syscall.Errno(answer.GetErrno()) != uploads.Missing {
		u.missing = time.Time{}
		return false
	}
	u.missing = cmp.Or(u.missing, time.Now())
	return time.Since(u.missing) >= missingFor && u.ctx.Err() == nil
}

// endedParts waits a moment, and returns the outcomes of the named parts.
func (e *EarlyUploads) endedParts(ctx context.Context, u *earlyUpload, req *clusterpb.EarlyUpload) *clusterpb.EarlyUpload {
	ended := &clusterpb.EarlyUpload{}
	e.mu.Lock()
	named := make(map[*clusterpb.EarlyPart]*earlyPart)
	for _, p := range req.GetParts() {
		if sent := u.parts[p.GetIndex()]; sent.is(p) {
			named[p] = sent
		} else if req.GetThrough() && !sent.inFlight() { // its bytes had arrived before it was named
			ended.Parts = append(ended.Parts, &clusterpb.EarlyPart{Index: p.GetIndex(), Source: p.GetSource(), Failure: "no worker has the part"})
		}
	}
	e.mu.Unlock()
	retry.Sleep(ctx, earlyAnswer)
	for p, sent := range named {
		if !sent.inFlight() {
			ended.Parts = append(ended.Parts, &clusterpb.EarlyPart{Index: p.GetIndex(), Source: p.GetSource(), Receipt: sent.receipt, Failure: sent.failure})
		}
	}
	return ended
}

// mayGetParts reports whether a part of an early upload may be on its way. A new leader cannot know.
func (e *EarlyUploads) mayGetParts(seq uint64) bool {
	u := e.of(seq)
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, p := range u.parts {
		if p.inFlight() || p.receipt == "" {
			return true
		}
	}
	return seq <= e.inherited
}

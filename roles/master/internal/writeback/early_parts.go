package writeback

import (
	"cmp"
	"context"
	"syscall"
	"time"

	"goosefs/internal/uploads"
	"goosefs/metastore"
	"goosefs/roles/master/internal/sleep"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
)

// earlyAnswer is how long a mount's call waits for parts. Its next one brings those that have filled meanwhile.
const earlyAnswer = 50 * time.Millisecond

// earlyPart is one try to send a part.
type earlyPart struct {
	source, offset, size int64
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

// partsOrder is the parts that begin in one block.
type partsOrder struct {
	worker int64
	file   metastore.Record // describes their source
	ranges []*clusterpb.PartRange
	parts  []*earlyPart
}

// SendEarly starts those of some parts that can start, and returns those that have ended. The mount names a part until then.
func (l *Log) SendEarly(ctx context.Context, req *clusterpb.EarlyUpload, blockSize int64) (*clusterpb.EarlyUpload, error) {
	r, u, err := l.openEarly(req)
	if err != nil {
		return nil, err
	}
	m := l.mountOf(r.Mount)
	if err := l.useBucket(m, func(_ store, bucket uploads.Bucket) error { return checkParts(bucket, r, req.GetParts()) }); err != nil {
		return nil, err
	}
	if !l.Workers.SendRanges() {
		return l.endedParts(ctx, u, req), nil
	}
	for _, o := range l.planParts(r, u, req.GetParts(), blockSize) {
		go l.sendParts(u.ctx, m, o, !req.GetThrough())
	}
	return l.endedParts(ctx, u, req), nil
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

// planParts notes the parts as in flight whose bytes have reached workers, and returns their orders by block.
func (l *Log) planParts(r *metastore.Record, u *earlyUpload, parts []*clusterpb.EarlyPart, blockSize int64) map[int64]*partsOrder {
	l.early.mu.Lock()
	defer l.early.mu.Unlock()
	u.unwritten = time.Now()
	orders := map[int64]*partsOrder{}
	for _, p := range parts {
		if before := u.parts[p.GetIndex()]; before.is(p) || before.inFlight() {
			continue
		}
		worker, cached := l.holderOfPart(p, blockSize)
		if !cached {
			continue
		}
		block := wire.BlockID(p.GetSource(), p.GetOffset()/blockSize)
		o := orders[block]
		if o == nil {
			o = &partsOrder{worker: worker, file: metastore.Record{Seq: r.Seq, Mount: r.Mount, Name: r.Name, Upload: r.Upload, File: p.GetSource(), BlockSize: blockSize}}
			orders[block] = o
		}
		u.parts[p.GetIndex()] = newEarlyPart(p)
		o.file.Length = max(o.file.Length, p.GetOffset()+p.GetSize())
		o.ranges = append(o.ranges, &clusterpb.PartRange{Index: p.GetIndex(), Offset: p.GetOffset(), Size: p.GetSize()})
		o.parts = append(o.parts, u.parts[p.GetIndex()])
	}
	return orders
}

// holderOfPart returns the worker that has the start of a part, if workers have all of it.
func (l *Log) holderOfPart(p *clusterpb.EarlyPart, blockSize int64) (worker int64, cached bool) {
	for i := (p.GetOffset() + p.GetSize() - 1) / blockSize; i >= p.GetOffset()/blockSize; i-- {
		if worker, cached = l.Workers.HolderOf(wire.BlockID(p.GetSource(), i)); !cached {
			break
		}
	}
	return worker, cached
}

func (l *Log) sendParts(ctx context.Context, m metastore.Mount, o *partsOrder, early bool) {
	var answer *clusterpb.PersistedRequest
	body, err := l.Leader.UploadOrder(m, &o.file)
	if err == nil {
		body.Source.Upload, body.Ranges, body.Early = o.file.Upload, o.ranges, early
		answer, err = l.delegate(ctx, &order{worker: o.worker, file: o.file.File}, body)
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

// endedParts waits a moment, and returns the outcomes of the named parts.
func (l *Log) endedParts(ctx context.Context, u *earlyUpload, req *clusterpb.EarlyUpload) *clusterpb.EarlyUpload {
	ended := &clusterpb.EarlyUpload{}
	l.early.mu.Lock()
	named := make(map[*clusterpb.EarlyPart]*earlyPart)
	for _, p := range req.GetParts() {
		if sent := u.parts[p.GetIndex()]; sent.is(p) {
			named[p] = sent
		} else if req.GetThrough() && !sent.inFlight() { // its bytes had arrived before it was named
			ended.Parts = append(ended.Parts, &clusterpb.EarlyPart{Index: p.GetIndex(), Source: p.GetSource(), Failure: "no worker has the part"})
		}
	}
	l.early.mu.Unlock()
	sleep.For(ctx, earlyAnswer)
	for p, sent := range named {
		if !sent.inFlight() {
			ended.Parts = append(ended.Parts, &clusterpb.EarlyPart{Index: p.GetIndex(), Source: p.GetSource(), Receipt: sent.receipt, Failure: sent.failure})
		}
	}
	return ended
}

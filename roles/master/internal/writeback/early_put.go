package writeback

import (
	"context"
	"maps"
	"syscall"
	"time"

	"goosefs/internal/uploads"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/wire/clusterpb"
)

// SealEarly takes the parts that a patch of size bytes names, and returns what its command says of them. It fails only if the patch has no
// other bytes.
func (l *Log) SealEarly(req *clusterpb.EarlyUpload, size int64) (metastore.EarlyParts, error) {
	sealed := metastore.EarlyParts{Seq: req.GetId(), Written: req.GetWrittenMs()}
	if req.GetThrough() {
		var err error
		sealed.Receipt, err = l.joinEarly(req, size)
		return sealed, err
	}
	_, u, err := l.openEarly(req)
	if err != nil {
		return metastore.EarlyParts{}, nil
	}
	l.early.mu.Lock()
	defer l.early.mu.Unlock()
	var sent int64
	u.sealed = map[int32]*earlyPart{}
	for _, named := range req.GetParts() {
		p := u.parts[named.GetIndex()]
		if named.GetReceipt() != "" {
			p = newEarlyPart(named)
			p.receipt, sent = named.GetReceipt(), sent+p.size
			close(p.over)
		}
		if p.is(named) {
			u.sealed[named.GetIndex()] = p
		}
	}
	sealed.KeepsName = 3*sent >= size // as much again is usually in flight
	return sealed, nil
}

// noReceipt stands for that of an upload that has ended. The metastore refuses its patch, unless it has applied it before.
const noReceipt = "none"

// joinEarly returns the receipt of an upload that has all of its file. A repeated patch may have attached it already.
func (l *Log) joinEarly(req *clusterpb.EarlyUpload, size int64) (receipt string, err error) {
	r, _ := l.Store.Record(req.GetId())
	if r == nil || r.Early != req.GetNumber() {
		return noReceipt, nil
	}
	var receipts []string
	for _, p := range req.GetParts() {
		receipts = append(receipts, p.GetReceipt())
	}
	err = l.useBucket(l.mountOf(r.Mount), func(_ store, bucket uploads.Bucket) (err error) {
		if receipt, err = bucket.Join(r.Upload, size, receipts); err != nil {
			err = errorf(r.Name, syscall.EINVAL, "%v", err)
		}
		return err
	})
	return receipt, err
}

// earlyOf returns the record of the early upload that a put can complete, or nil. It gives up one that is of no use.
func (t *try) earlyOf(k *task) *metastore.Record {
	r := t.Store.RecordOf(k.File, metastore.Upload)
	if r == nil || r.Early == 0 {
		return nil
	}
	u := t.early.of(t.Log.ctx, r.Seq)
	t.early.mu.Lock()
	sealed := u.sealed != nil
	t.early.mu.Unlock()
	n, _, err := t.Store.Get(k.File)
	if sealed && u.ctx.Err() == nil && r.Mount == k.Mount && r.Name == k.Name && k.From == "" && (r.KeepsName || err != nil || r.Describes(&n)) {
		return r
	}
	t.giveUpEarly(r.Seq)
	return nil
}

// finishEarly sends the parts that an early upload lacks, and completes it. After a failure the next try begins anew.
func (t *try) finishEarly(s store, bucket uploads.Bucket, k *task, d ufs.Draft, r *metastore.Record, worker int64) (ufs.Info, error) {
	u := t.early.of(t.Log.ctx, r.Seq)
	defer u.giveUp()
	layout, err := bucket.LayoutOf(r.Upload)
	if err != nil {
		return ufs.Info{}, err
	}
	if layout.Count(k.Length) > uploads.MaxParts {
		return ufs.Info{}, judged{errorf(k.Name, syscall.EAGAIN, "the file needs larger parts than its early upload has"), later}
	}
	t.early.mu.Lock()
	rest := &earlyRest{upload: r.Upload, layout: layout, receipts: make([]string, layout.Count(k.Length)), ordered: maps.Clone(u.parts), sealed: u.sealed}
	t.early.mu.Unlock()
	if err = t.sendRest(k, worker, rest); err == nil { // beside the parts in flight
		err = t.awaitParts(k, rest)
	}
	if err == nil {
		err = t.sendRest(k, worker, rest) // those of them that have failed, or were outdated
	}
	if err != nil {
		return ufs.Info{}, err
	}
	receipt, err := bucket.Join(r.Upload, k.Length, rest.receipts)
	if err != nil {
		return ufs.Info{}, err
	}
	k.upload = r.Upload
	return t.completeFilled(s, k, d, receipt)
}

// earlyRest is a sealed upload, as one try sees it.
type earlyRest struct {
	upload          string
	layout          uploads.Layout
	ordered, sealed map[int32]*earlyPart
	receipts        []string
}

// missing collects the receipts that have come, and returns the other parts that are not in flight.
func (r *earlyRest) missing(length int64) (ranges []*clusterpb.PartRange) {
	for i := range r.receipts {
		size := r.layout.SizeIn(length, i)
		switch p := r.sealed[int32(i)]; {
		case r.receipts[i] != "", r.ordered[int32(i)].inFlight(), p.inFlight():
		case p != nil && p.receipt != "" && p.size == size:
			r.receipts[i] = p.receipt
		default:
			ranges = append(ranges, &clusterpb.PartRange{Index: int32(i), Offset: r.layout.Start(i), Size: size})
		}
	}
	return ranges
}

func (t *try) sendRest(k *task, worker int64, r *earlyRest) error {
	ranges := r.missing(k.Length)
	if len(ranges) == 0 {
		return nil
	}
	answer, err := t.sendOrder(k, worker, func(o *clusterpb.UploadOrder) { o.Source.Upload, o.Ranges = r.upload, ranges })
	for i := range min(len(ranges), len(answer.GetReceipts())) {
		r.receipts[ranges[i].Index] = answer.GetReceipts()[i]
	}
	return err
}

func (t *try) awaitParts(k *task, r *earlyRest) error {
	look := time.NewTicker(t.Every)
	defer look.Stop()
	for _, p := range r.ordered {
		for p.inFlight() {
			select {
			case <-p.over:
			case <-t.ctx.Done():
				return context.Cause(t.ctx)
			case <-look.C:
				if t.needless(k) {
					return errSuperseded()
				}
			}
		}
	}
	return nil
}

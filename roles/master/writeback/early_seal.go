package writeback

import (
	"syscall"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/ufs/uploads"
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
	l.early.noteWriter(l.early.of(l.ctx, r.Seq))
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

package writeback

import (
	"context"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/extent"
	"goosefs/internal/retry"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/uploads"
)

// partList is the upload of a put, as one try sees it. An ordinary upload is an early one of which nothing has been ordered.
type partList struct {
	upload   string
	ranges   []extent.Span // by index, as is the rest
	receipts []string

	// The tries that were ordered while the file was written, and those of them whose bytes are the version's.
	ordered, sealed map[int32]*earlyPart
}

// putParts stores a file [byParts]. early is the record of the upload that it goes on with, or nil. After a failure the next try begins anew.
func (t *try) putParts(s store, bucket uploads.Bucket, k *task, d ufs.Draft, worker int64, early *metastore.Record) (ufs.Info, error) {
	var list partList
	if early != nil {
		u := t.log.Early.of(early.Seq)
		defer u.giveUp()
		list.upload = early.Upload
		list.ordered, list.sealed = t.log.Early.partsOf(u)
	} else if err := t.begin(s, k, d); err != nil {
		return ufs.Info{}, err
	} else {
		list.upload = k.upload
	}
	layout, err := bucket.LayoutOf(list.upload)
	if err != nil {
		return ufs.Info{}, err
	}
	if layout.Count(k.Length) > uploads.MaxParts {
		return ufs.Info{}, judged{errorf(k.Name, syscall.EAGAIN, "the file needs larger parts than its early upload has"), later}
	}
	list.ranges = layout.Cut(k.Length, t.storedRanges(k.Record))
	list.receipts = make([]string, len(list.ranges))
	if err := t.completeList(k, worker, &list); err != nil {
		return ufs.Info{}, err
	}
	receipt, err := bucket.Join(list.upload, k.Length, list.receipts)
	if err != nil {
		return ufs.Info{}, err
	}
	k.upload = list.upload
	return t.completeFilled(s, k, d, receipt)
}

// storedRanges returns the ranges of a version that it takes from objects in the store.
func (t *try) storedRanges(r *metastore.Record) (ranges []extent.Span) {
	for from := int64(0); r.Patched != 0 && from < r.Length; {
		l, err := t.Store.Layout(r.File, from)
		if err != nil || l.Plain { // the worker finds the same
			break
		}
		for _, p := range l.Pieces {
			if slices.ContainsFunc(l.Parts, func(part metastore.Part) bool { return part.ID == p.Source && part.Stored }) {
				ranges = append(ranges, extent.Span{From: p.Offset, To: p.End()})
			}
		}
		from = l.End
	}
	return ranges
}

// completeList returns when all parts have receipts.
func (t *try) completeList(k *task, worker int64, list *partList) error {
	if err := t.orderMissing(k, worker, list, t.worthCaching(k)); err != nil { // beside the parts in flight
		return err
	}
	if err := t.awaitOrdered(k, list); err != nil {
		return err
	}
	return t.orderMissing(k, worker, list, false) // those of them that have failed, or were outdated
}

// missing collects the receipts that have come, and returns the other parts that are not in flight.
func (l *partList) missing() (ranges []*clusterpb.PartRange) {
	for i, r := range l.ranges {
		switch p := l.sealed[int32(i)]; {
		case l.receipts[i] != "", l.ordered[int32(i)].inFlight(), p.inFlight():
		case p != nil && p.receipt != "" && p.size == r.To-r.From:
			l.receipts[i] = p.receipt
		default:
			ranges = append(ranges, &clusterpb.PartRange{Index: int32(i), Offset: r.From, Size: r.To - r.From})
		}
	}
	return ranges
}

func (t *try) orderMissing(k *task, worker int64, list *partList, cache bool) error {
	ranges := list.missing()
	if len(ranges) == 0 {
		return nil
	}
	answer, err := t.sendOrder(k, worker, func(o *clusterpb.UploadOrder) { o.Source.Upload, o.Ranges, o.Cache = list.upload, ranges, cache })
	for i := range min(len(ranges), len(answer.GetReceipts())) {
		list.receipts[ranges[i].Index] = answer.GetReceipts()[i]
	}
	return err
}

func (t *try) awaitOrdered(k *task, list *partList) error {
	look := time.NewTicker(t.Every)
	defer look.Stop()
	for _, p := range list.ordered {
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

// A bucket may keep a part that it was receiving or copying when its upload was aborted, so such an upload is aborted again.
const (
	partsLand  = 2 * time.Second  // how long a part may still arrive after its worker was told to stop
	copiesLand = 30 * time.Second // the same for a part that a busy store copies, which nothing stops
)

// abortAgain makes the second abort of an upload. Its record stays until then, so a new leader repeats it. Nothing waits for the third.
func (t *try) abortAgain(s store, k *task) error {
	retry.Sleep(t.ctx, partsLand)
	if t.ctx.Err() != nil {
		return context.Cause(t.ctx)
	}
	l, d, upload := t.log, draftOf(k.Record), k.upload
	l.running.Go(func() {
		retry.Sleep(l.ctx, copiesLand)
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
	twice := k.Early != 0 && (k.File != 0 || t.log.Early.mayGetParts(k.Seq)) // after its patch, a put sends parts too
	err := ufs.CancelUpload(t.ctx, s.plain, draftOf(k.Record), k.upload)
	if k.Early != 0 {
		t.log.Early.freeStaged(k.Seq)
	}
	if err == nil && twice {
		err = t.abortAgain(s, k)
	}
	return err
}

// fileCopier is a store that copies files by itself.
type fileCopier interface {
	CopyFile(ctx context.Context, from ufs.Object, d ufs.Draft, proceed func() error) (ufs.Info, error)
	Link() *link.Link
}

// copyStored has the store make the file of a held put from another one.
func (t *try) copyStored(s store, k *task, d ufs.Draft) (ufs.Info, error) {
	copier, able := s.plain.(fileCopier)
	if !able {
		return ufs.Info{}, judged{syscall.ENOTSUP, refused}
	}
	version, _, err := t.Store.PlannedCopy(k.Record)
	if err != nil {
		return ufs.Info{}, err
	}
	info, err := copier.CopyFile(t.ctx, ufs.Object{Name: k.From, Version: ufs.Version(version)}, d, func() error { return t.confirm(k) })
	if ufs.Errno(err) == syscall.ENOENT && !ufs.Retryable(err) {
		err = judged{err, conflict}
	}
	return info, err
}

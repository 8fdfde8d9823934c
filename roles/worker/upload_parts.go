package worker

import (
	"cmp"
	"context"
	"errors"
	"sort"
	"sync"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/uploads"

	"golang.org/x/sync/errgroup"
)

// partMaker makes parts of an upload from one version of a file. The store copies a part that lies within one of its objects, if it can.
// Any other is sent. What the store has of that is read from there, so that it takes no room in the cache.
type partMaker struct {
	bucket  uploads.Bucket
	to      *source
	from    *pendingFile
	stored  []client.Piece // in order; only those of objects
	objects map[int64]storedObject
}

// storedObject is a version of a file in the store of an upload.
type storedObject struct {
	*source
	uploads.Copier
}

// makeParts makes the ranges of an order. After a failure it starts no more, and returns the receipts that it has.
func (w *Worker) makeParts(ctx context.Context, bucket uploads.Bucket, to *source, order *clusterpb.UploadOrder, from *pendingFile) ([]string, error) {
	layout, err := bucket.LayoutOf(to.GetUpload())
	if err != nil {
		return nil, fillFailed(to, err)
	}
	if order.GetEarly() {
		ctx = link.WithPriority(ctx, link.Bulk)
	}
	m := &partMaker{bucket: bucket, to: to, from: from, objects: map[int64]storedObject{}}
	if err := m.findStored(ctx, order.GetStored(), w.storedPart); err != nil {
		return nil, err
	}
	receipts, err := m.makeAll(ctx, order.GetRanges(), cmp.Or(layout.Parallel, link.MaxRequests))
	for _, o := range m.objects {
		if o.Copier == nil {
			continue
		}
		if err := o.Confirm(ctx); err != nil {
			return nil, fillFailed(to, err)
		}
	}
	return receipts, err
}

// findStored notes which ranges of the file are in the store. plain says that all of it is.
func (m *partMaker) findStored(ctx context.Context, plain bool, find func(context.Context, int64, *source) *source) error {
	add := func(p client.Piece) {
		if _, known := m.objects[p.Stored]; !known {
			m.objects[p.Stored] = m.open(ctx, find(ctx, p.Stored, m.to))
		}
		if m.objects[p.Stored].Copier != nil {
			m.stored = append(m.stored, p)
		}
	}
	if info := m.from.info; plain {
		add(client.Piece{Length: info.Length, Stored: info.ID})
	} else if info.Patched {
		for p, err := range m.from.file.Pieces(ctx) {
			if err != nil {
				return err
			}
			if p.Stored != 0 {
				add(p)
			}
		}
	}
	return nil
}

// open returns an empty object if the store does not have it. The cache may still have its bytes.
func (m *partMaker) open(ctx context.Context, src *source) storedObject {
	if src == nil {
		return storedObject{}
	}
	copier, err := m.bucket.CopierOf(ctx, m.to.GetUpload(), ufs.Object{Name: src.GetName(), Version: ufs.Version(src.GetVersion())})
	if err != nil {
		return storedObject{}
	}
	return storedObject{src, copier}
}

// makeAll has only one part at a time wait for the link. So the files that wait for it take turns.
func (m *partMaker) makeAll(ctx context.Context, ranges []*clusterpb.PartRange, parallel int) ([]string, error) {
	receipts := make([]string, len(ranges))
	group, failed := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	for i, r := range ranges {
		if failed.Err() != nil {
			break
		}
		waiting := make(chan struct{})
		started := sync.OnceFunc(func() { close(waiting) })
		group.Go(func() (err error) {
			defer started()
			receipts[i], err = m.make(ctx, r, started)
			return err
		})
		<-waiting
	}
	return receipts, cmp.Or(group.Wait(), context.Cause(ctx))
}

func (m *partMaker) make(ctx context.Context, r *clusterpb.PartRange, started func()) (string, error) {
	index, off, size := int(r.GetIndex()), r.GetOffset(), r.GetSize()
	if within := m.storedWithin(off, off+size); len(within) == 1 && within[0].Length == size {
		started()
		switch receipt, err := m.objects[within[0].Stored].Copy(ctx, index, within[0].At, size); {
		case err == nil:
			return receipt, nil
		case !errors.Is(err, errors.ErrUnsupported):
			return "", fillFailed(m.to, err)
		}
	}
	var unread error
	receipt, err := m.bucket.SendPart(ctx, m.to.GetUpload(), index, size, func(p []byte) error {
		started()
		unread = m.read(ctx, p, off)
		return unread
	})
	switch {
	case err == nil || unread != nil:
		return receipt, err
	case errnoOf(err) == syscall.ENOENT:
		return "", writeErrorf(m.to.GetPath(), uploads.Missing, "the under file system does not have the upload of %s", m.to.GetPath())
	}
	return "", fillFailed(m.to, err)
}

// storedWithin returns what the store has of a range.
func (m *partMaker) storedWithin(from, to int64) (within []client.Piece) {
	first := sort.Search(len(m.stored), func(i int) bool { return m.stored[i].Offset+m.stored[i].Length > from })
	for _, p := range m.stored[first:] {
		if p.Offset >= to {
			break
		}
		before := max(0, from-p.Offset)
		p.Offset, p.At, p.Length = p.Offset+before, p.At+before, min(p.Offset+p.Length, to)-p.Offset-before
		within = append(within, p)
	}
	return within
}

// read reads the pieces that only changes in place divide by one request, and then lays the changes over them.
func (m *partMaker) read(ctx context.Context, p []byte, off int64) error {
	stored := m.storedWithin(off, off+int64(len(p)))
	for rest := stored; len(rest) > 0; {
		first, n := rest[0], 1
		for n < len(rest) && rest[n].Stored == first.Stored && rest[n].At-rest[n].Offset == first.At-first.Offset {
			n++
		}
		object, end := m.objects[first.Stored], rest[n-1].Offset+rest[n-1].Length
		if err := readSource(ctx, object.source, p[first.Offset-off:end-off], first.At); errnoOf(err) == syscall.ENOENT {
			return sourceGone(object.GetPath(), err)
		} else if err != nil {
			return fillFailed(m.to, err)
		}
		rest = rest[n:]
	}
	at := off
	for _, s := range append(stored, client.Piece{Offset: off + int64(len(p))}) {
		if err := m.from.read(ctx, p[at-off:s.Offset-off], at); err != nil {
			return err
		}
		at = s.Offset + s.Length
	}
	return nil
}

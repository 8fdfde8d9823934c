package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sort"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/host/memory"
	"goosefs/internal/wire/clusterpb"
	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/uploads"

	"golang.org/x/sync/errgroup"
)

// uploadOrders are the orders to send a file that are being obeyed.
type uploadOrders struct {
	memory *memory.Pool

	mu struct {
		sync.Mutex
		running map[uint64]context.CancelFunc // by ticket
	}
}

func (u *uploadOrders) start(ctx context.Context, ticket uint64) context.Context {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.mu.running == nil {
		u.mu.running = make(map[uint64]context.CancelFunc)
	}
	ctx, u.mu.running[ticket] = context.WithCancel(ctx)
	return ctx
}

func (u *uploadOrders) any() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.mu.running) > 0
}

func (u *uploadOrders) stop(tickets []uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, ticket := range tickets {
		if cancel := u.mu.running[ticket]; cancel != nil {
			cancel()
			delete(u.mu.running, ticket)
		}
	}
}

// startUpload obeys an order to send a file, and tells the masters what came of it. Only the leader allows the bytes to become visible.
func (w *Worker) startUpload(order *clusterpb.UploadOrder) {
	file := order.GetSource().GetFileId()
	if order.GetTicket() == 0 {
		w.cacheContent(&source{FileSource: order.GetSource()})
		return
	}
	ctx, done := w.uploads.start(link.WithPatience(w.ctx, w.sources.patience), order.GetTicket()), w.openWrites.add(file)
	w.wg.Go(func() {
		defer done()
		defer w.uploads.stop([]uint64{order.GetTicket()})
		told := &clusterpb.PersistedRequest{FileId: file, Ticket: order.GetTicket()}
		if err := w.upload(ctx, order, told); err != nil {
			told.Failure, told.Errno = err.Error(), int32(errnoOf(err))
		}
		if err := w.masters.Persisted(ctx, told); err != nil && ctx.Err() == nil {
			w.log.Warn("cannot tell the masters that a file was sent", "file", file, "err", err)
		}
	})
}

func (w *Worker) upload(ctx context.Context, order *clusterpb.UploadOrder, told *clusterpb.PersistedRequest) error {
	info, err := client.InfoOfOrder(order)
	if err != nil {
		return err
	}
	from := w.openPending(info)
	defer from.close()
	if order.GetCache() {
		w.cacheWhole(ctx, info) // first: the parts of a patched version may need the object that it replaces
	}
	if order.GetSource().GetUpload() == "" && order.GetPut() == nil {
		wanted := append(order.GetRanges(), &clusterpb.PartRange{Size: info.Length})[0]
		content := make([]byte, wanted.GetSize())
		if err = from.read(ctx, content, wanted.GetOffset()); err == nil {
			told.Content, told.Length = content, wanted.GetSize()
		}
		return err
	}
	src := &source{FileSource: order.GetSource()}
	if src.mounted, err = w.sources.mount(src.FileSource); err != nil {
		return fileFailed(src, err)
	}
	if !src.Acquire() {
		return fileFailed(src, errRetired)
	}
	defer src.Release()
	ctx = memory.WithPool(ctx, w.uploads.memory)
	bodies := bodySender{from: from, memory: w.uploads.memory, priority: priorityOf(order)}
	switch bucket, is := src.UFS().(uploads.Bucket); {
	case order.GetPut() == nil && len(order.GetRanges()) == 0:
		err = w.fill(ctx, src, from, order.GetParts(), told)
	case !is:
		err = writeErrorf(src.GetPath(), syscall.EIO, "the under file system of %s is no bucket on this worker", src.GetPath())
	case order.GetPut() != nil:
		told.Receipt, err = sendPut(ctx, bucket, order, bodies, w.masters.ConfirmPut)
	default:
		told.Receipts, err = w.makeParts(ctx, bucket, src, order, bodies)
	}
	return err
}

// priorityOf ranks the requests that send the bytes of an order. A file that a program waits for passes the backlog, and that passes the
// files which are still being written.
func priorityOf(order *clusterpb.UploadOrder) link.Priority {
	switch {
	case order.GetAwaited():
		return link.Demand
	case order.GetEarly():
		return link.Bulk
	}
	return link.Prefetch
}

// fill sends all bytes of an upload as one stream: those of a file, or of parts that wait in hidden files. It is for stores that take no
// numbered parts.
func (w *Worker) fill(ctx context.Context, src *source, from *pendingFile, parts []string, told *clusterpb.PersistedRequest) error {
	release, err := w.uploads.memory.Acquire(ctx, uploadMemory(from.info.Length))
	if err != nil {
		return err
	}
	defer release()
	to, err := openUpload(ctx, src)
	if err != nil {
		return err
	}
	defer to.abort()
	if filler, is := to.to.(uploads.Interruptible); is {
		defer filler.EndWith(ctx)()
	}
	switch store, splices := to.to.(ufs.Splicer); {
	case len(parts) > 0:
		err = to.appendParts(ctx, parts)
	case splices && from.info.Patched:
		err = w.splice(ctx, from.file, to, store)
	default:
		err = from.copyTo(ctx, to)
	}
	if err == nil {
		err = to.commit(ctx)
	}
	told.Receipt, told.Length = to.receipt, to.length
	return err
}

// uploadMemory returns what the upload of a file holds: a read buffer and the five parts of a bucket with default options. It takes all of
// that before it starts, so no upload waits for memory while it holds some. Further parts take what is free.
func uploadMemory(length int64) int64 {
	const parts = 5 * 8 << 20
	return min(length, persistStep) + min(length, parts)
}

// uploadSink fills an upload.
type uploadSink struct {
	to      ufs.Filler
	src     *source
	length  int64
	receipt string
	ended   bool
}

func openUpload(ctx context.Context, src *source) (*uploadSink, error) {
	to, err := ufs.FillUpload(ctx, src.UFS(), src.GetName(), src.GetUpload())
	if err != nil {
		return nil, fillFailed(src, err)
	}
	return &uploadSink{to: to, src: src}, nil
}

// fillFailed words an error of an upload. The masters cancel that of a file which is gone. They get only the errno, so that has to
// tell a refusal from a failure that passes.
func fillFailed(src *source, err error) error {
	if errnoOf(err) == syscall.ENOENT {
		return errReplaced(src)
	}
	failure := fileFailed(src, err)
	switch refused := ufs.Refused(err); {
	case refused == ufs.Refused(failure):
		return failure
	case !refused:
		return writeErrorf(src.GetPath(), syscall.EIO, "%v", failure)
	case errnoOf(err) == syscall.EFBIG:
		return writeErrorf(src.GetPath(), syscall.EFBIG, "%v", failure)
	}
	return writeErrorf(src.GetPath(), syscall.EINVAL, "%v", failure)
}

func (f *uploadSink) Write(p []byte) (int, error) {
	n, err := f.to.Write(p)
	return n, f.took(int64(n), err)
}

// appendParts copies parts that wait in hidden files.
func (f *uploadSink) appendParts(ctx context.Context, receipts []string) error {
	for _, receipt := range receipts {
		n, err := ufs.AppendPart(ctx, f.src.UFS(), f.to, receipt)
		if errno := errnoOf(err); errno == syscall.ENOENT || errno == syscall.ESTALE {
			return writeErrorf(f.src.GetPath(), syscall.ESTALE, "a part is gone or has changed: %v", err)
		}
		if err := f.took(n, err); err != nil {
			return err
		}
	}
	return nil
}

// took counts bytes of the upload, and words its error.
func (f *uploadSink) took(n int64, err error) error {
	if f.length += n; err != nil {
		return fillFailed(f.src, err)
	}
	return nil
}

func (f *uploadSink) commit(ctx context.Context) (err error) {
	f.ended = true
	if f.receipt, err = f.to.Finish(ctx); err != nil {
		return fillFailed(f.src, err)
	}
	return nil
}

func (f *uploadSink) abort() {
	if !f.ended {
		f.ended = true
		f.to.Abort()
	}
}

// cacheContent caches the bytes of a small file that the masters have sent.
func (w *Worker) cacheContent(src *source) {
	if cached, err := w.cache.Acquire(src.info()); err == nil {
		_, _ = cached.Put(0, src.GetContent()) // or they are fetched when they are read
		cached.Release()
	}
}

// confirmedFor is how long the leader's word holds. It is far less than an election takes, or than the leader waits for a silent worker.
const confirmedFor = 250 * time.Millisecond

// sendPut makes the one request that stores a file, if confirm allows that at the moment of its first and of its last byte. It fails soon,
// since the leader repeats it.
func sendPut(ctx context.Context, bucket uploads.Bucket, order *clusterpb.UploadOrder, bodies bodySender, confirm func(context.Context, uint64) error) (receipt string, err error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var mu sync.Mutex
	var asked time.Time
	guard := func() {
		mu.Lock()
		defer mu.Unlock()
		for try := 0; time.Since(asked) > confirmedFor<<try && ctx.Err() == nil; try++ { // a pause may come right after the answer
			asked = time.Now()
			if err := confirm(ctx, order.GetTicket()); err != nil {
				stop(fmt.Errorf("the leader has not confirmed the request: %v", err))
			}
		}
	}
	err = bodies.send(ctx, 0, bodies.from.info.Length, bodies.from.read, func(ctx context.Context, body uploads.Body) (err error) {
		receipt, err = bucket.SendPut(ufs.WithGuard(link.WithPatience(ctx, link.Patience{}), guard), order.GetPut(), body)
		return err
	})
	return receipt, err
}

// partMaker makes parts of an upload from one version of a file. The store copies a part that lies within one of its objects, if it can.
// Any other is sent. What the store has of that is read from there, so that it takes no room in the cache.
type partMaker struct {
	bodySender
	bucket  uploads.Bucket
	to      *source
	stored  []client.Piece // in order; only those of objects
	objects map[int64]storedObject
}

// storedObject is a version of a file in the store of an upload.
type storedObject struct {
	*source
	uploads.Copier
}

// makeParts makes the ranges of an order. After a failure it starts no more, and returns the receipts that it has.
func (w *Worker) makeParts(ctx context.Context, bucket uploads.Bucket, to *source, order *clusterpb.UploadOrder, bodies bodySender) ([]string, error) {
	layout, err := bucket.LayoutOf(to.GetUpload())
	if err != nil {
		return nil, fillFailed(to, err)
	}
	if order.GetEarly() {
		ctx = link.WithPriority(ctx, link.Bulk)
	}
	m := &partMaker{bodySender: bodies, bucket: bucket, to: to, objects: map[int64]storedObject{}}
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

// partsWaiting is how many parts of one order are summed ahead, or wait for the link. So the files that wait for it take turns.
const partsWaiting = 16

func (m *partMaker) makeAll(ctx context.Context, ranges []*clusterpb.PartRange, parallel int) ([]string, error) {
	receipts := make([]string, len(ranges))
	group, failed := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	waiting := make(chan struct{}, partsWaiting)
	for i, r := range ranges {
		if waiting <- struct{}{}; failed.Err() != nil {
			break
		}
		started := sync.OnceFunc(func() { <-waiting })
		group.Go(func() (err error) {
			defer started()
			receipts[i], err = m.make(ctx, r, started)
			return err
		})
	}
	return receipts, cmp.Or(group.Wait(), context.Cause(ctx))
}

func (m *partMaker) make(ctx context.Context, r *clusterpb.PartRange, started func()) (receipt string, err error) {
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
	err = m.send(ctx, off, size, m.read, func(ctx context.Context, body uploads.Body) (err error) {
		body.Started = started
		switch receipt, err = m.bucket.SendPart(ctx, m.to.GetUpload(), index, body); {
		case err == nil:
			return nil
		case errnoOf(err) == syscall.ENOENT:
			return writeErrorf(m.to.GetPath(), uploads.Missing, "the under file system does not have the upload of %s", m.to.GetPath())
		}
		return fillFailed(m.to, err)
	})
	return receipt, err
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

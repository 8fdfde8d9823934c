package worker

import (
	"context"
	"sync"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/host/memory"
	"goosefs/internal/wire/clusterpb"
	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/uploads"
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
	if order.GetAwaited() {
		ctx = uploads.Awaited(ctx)
	}
	switch bucket, is := src.UFS().(uploads.Bucket); {
	case order.GetPut() == nil && len(order.GetRanges()) == 0:
		err = w.fill(ctx, src, from, order.GetParts(), told)
	case !is:
		err = writeErrorf(src.GetPath(), syscall.EIO, "the under file system of %s is no bucket on this worker", src.GetPath())
	case order.GetPut() != nil:
		told.Receipt, err = sendPut(ctx, bucket, order, from, w.masters.ConfirmPut)
	default:
		told.Receipts, err = w.makeParts(ctx, bucket, src, order, from)
	}
	return err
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

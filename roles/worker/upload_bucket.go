package worker

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"goosefs/internal/link"
	"goosefs/internal/uploads"
	"goosefs/ufs"
	"goosefs/wire/clusterpb"
)

// confirmedFor is how long the leader's word holds. It is far less than an election takes, or than the leader waits for a silent worker.
const confirmedFor = 250 * time.Millisecond

// sendPut makes the one request that stores a file, if confirm allows that at the moment of its first and of its last byte. It fails soon,
// since the leader repeats it.
func sendPut(ctx context.Context, bucket uploads.Bucket, order *clusterpb.UploadOrder, from *pendingFile, confirm func(context.Context, uint64) error) (string, error) {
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
	guarded := ufs.WithGuard(link.WithPatience(ctx, link.Patience{}), guard)
	if order.GetAwaited() {
		guarded = uploads.Awaited(guarded)
	}
	return bucket.SendPut(guarded, order.GetPut(), func(p []byte) error { return from.read(ctx, p, 0) })
}

// sendParts sends the ranges of an order. After a failure it starts no more, and returns the receipts that it has.
func sendParts(ctx context.Context, bucket uploads.Bucket, src *source, order *clusterpb.UploadOrder, from *pendingFile) ([]string, error) {
	layout, err := bucket.LayoutOf(src.GetUpload())
	if err != nil {
		return nil, fillFailed(src, err)
	}
	if order.GetEarly() {
		ctx = link.WithPriority(ctx, link.Bulk)
	}
	receipts := make([]string, len(order.GetRanges()))
	group, failed := errgroup.WithContext(ctx)
	group.SetLimit(cmp.Or(layout.Parallel, link.MaxRequests))
	for i, r := range order.GetRanges() {
		group.Go(func() (err error) {
			var unread error
			receipts[i], err = bucket.SendPart(ctx, src.GetUpload(), int(r.GetIndex()), r.GetSize(), func(p []byte) error {
				unread = from.read(failed, p, r.GetOffset())
				return unread
			})
			if err != nil && unread == nil {
				return fillFailed(src, err)
			}
			return err
		})
	}
	return receipts, group.Wait()
}

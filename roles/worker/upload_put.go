package worker

import (
	"context"
	"fmt"
	"sync"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/uploads"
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
	return bucket.SendPut(guarded, order.GetPut(), func(p []byte) error { return from.read(ctx, p, 0) })
}

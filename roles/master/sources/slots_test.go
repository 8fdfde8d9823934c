package sources

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/metastore"
	"goosefs/test/mem"
	"goosefs/ufs"
)

func TestLongListingsStarveNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		src := mustSource(t, sourcesOver(map[string]ufs.UFS{"u": mem.New()}), metastore.Mount{ID: 1, UFS: "u"})
		ctx, stop := context.WithCancel(t.Context())
		var running atomic.Int64
		list := func(n int) {
			for range n {
				go src.CallFor(ctx, time.Hour, func(ctx context.Context, _ ufs.UFS) error {
					running.Add(1)
					<-ctx.Done()
					return ctx.Err()
				})
			}
			time.Sleep(time.Minute)
		}
		list(2 * cap(src.slots))
		if err := src.CallFor(ctx, time.Second, statRoot); err != nil {
			t.Errorf("a short listing: %v", err)
		}
		list(20 * cap(src.slots))
		if err := src.Call(ctx, statRoot); err != nil || running.Load() != int64((1+longPerShort)*cap(src.slots)) {
			t.Errorf("a lookup beside %d listings: %v", running.Load(), err)
		}
		stop()
		synctest.Wait()
		if taken := len(src.listings.short) + len(src.listings.long); taken > 0 {
			t.Errorf("%d slots stay taken", taken)
		}
	})
}

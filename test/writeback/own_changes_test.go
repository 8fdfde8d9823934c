package writeback

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/test/standin"
)

func TestTouchKeepsAModeThatWasNotRead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		bucket := standin.New(standin.Store("amazon"))
		bucket.Put("private", []byte("x"), "X-Amz-Meta-Mode", "33152")
		time.Sleep(time.Hour)
		a, touched := newHost(t, bucket, false), time.Unix(5, 0)
		a.did(a.fs.SetAttributes(a.ctx, "/private", client.Attributes{Modified: &touched}))
		for _, h := range []*host{a, newHost(t, bucket, false)} {
			if info := h.listed("/")["private"]; info.Mode != 0o600 || !info.Modified.Equal(touched) {
				t.Errorf("mode %o, time %v", info.Mode, info.Modified)
			}
		}
	})
}

func TestWriteThroughAfterOwnRemoval(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		bucket := standin.New(standin.Store("amazon"))
		bucket.Put("checkpoint", []byte("old"))
		var order []standin.Op
		bucket.Refuse = func(r standin.Request) *standin.Refusal {
			if r.Op == standin.Delete || r.Op == standin.Begin && r.Key == "checkpoint" {
				order = append(order, r.Op)
			}
			return nil
		}
		a := newHost(t, bucket, false)
		removed := a.fs.Remove(a.ctx, "/checkpoint", client.RemoveOptions{})
		a.ctx, a.kind = client.WithDefaultWriteType(t.Context(), client.CacheThrough), client.CacheThrough
		a.did(removed, a.stream("checkpoint", make([]byte, 1<<20)))
		if !slices.Equal(slices.Compact(order), []standin.Op{standin.Delete, standin.Begin}) {
			t.Errorf("the bucket was asked for %v", order)
		}
	})
}

// The write and the rename become one put under the new name.
func TestFileThatIsChangedAndRenamedKeepsItsMetadata(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 100 << 10, 3 * standin.LeastPart} {
		synctest.Test(t, func(t *testing.T) {
			bucket := standin.New(standin.Store("amazon"))
			bucket.Put("log", []byte("old"), "X-Amz-Meta-Source", "erp", "Content-Type", "text/x-log")
			a := newHost(t, bucket, false)
			_, err := a.publish(client.Publication{Path: "/log", Over: client.OverAnyFile, Default: a.kind}, make([]byte, size))
			a.did(err, a.fs.Replace(a.ctx, "/log", "/log.1"))
			o := bucket.Objects()["log.1"]
			if len(o.Data) != size || o.Header.Get("X-Amz-Meta-Source") != "erp" || o.Header.Get("Content-Type") != "text/x-log" || bucket.Asked(standin.Copy) > 0 {
				t.Errorf("%d of %d bytes, %d copies, and %v", len(o.Data), size, bucket.Asked(standin.Copy), o.Header)
			}
		})
	}
}

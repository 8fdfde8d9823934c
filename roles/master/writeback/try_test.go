package writeback

import (
	"context"
	"errors"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/metastore"
	"goosefs/test/mem"
	"goosefs/ufs"
)

// hanging is a store that carries its first removal out after the caller has given up, whatever version is there by then.
type hanging struct {
	*mem.UFS
	hung *atomic.Bool
}

func (h hanging) RemoveFiles(ctx context.Context, files []ufs.Object) []error {
	if h.hung.Swap(true) {
		return h.UFS.RemoveFiles(ctx, files)
	}
	time.Sleep(time.Minute)
	time.AfterFunc(lateLimit/2, func() { h.Delete(files[0].Name) })
	return []error{&ufs.Reason{Errno: syscall.ETIMEDOUT, Text: "no answer", Temporary: true}}
}

func TestLateRemovalDoesNotTakeTheNextFile(t *testing.T) {
	for _, wait := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := newStand(t, hanging{mem.New(), new(atomic.Bool)})
			s.publish("/f", "old", false)
			time.Sleep(busyWait)
			_, err := s.Apply(s.ctx, Change{Path: "/f", Header: s.Header(), Wait: wait, Command: func(h metastore.Header) Command {
				return metastore.Delete{Header: h, Path: "/f"}
			}})
			if wait != errors.Is(err, syscall.EIO) {
				t.Fatalf("wait=%v: %v", wait, err)
			}
			for _, r := range s.store.HeldRecords() {
				s.must(nil, s.AwaitHeld(s.ctx, &metastore.HeldError{Seq: r.Seq}))
			}
			time.Sleep(2 * quietWait)
			s.publish("/f", "new", false)
			time.Sleep(5 * time.Minute)
			if changes, _ := s.store.Backlog(1); changes != 0 || !s.has("f") {
				t.Errorf("wait=%v: %d changes are pending; the store has the new file: %v", wait, changes, s.has("f"))
			}
		})
	}
}

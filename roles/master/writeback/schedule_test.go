package writeback

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/test/mem"
	"goosefs/ufs"
)

func TestChangesPassAConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := mem.New()
		s := newStand(t, store)
		s.publish("/config", "ours", false)
		store.Put("config", []byte("theirs"))
		time.Sleep(busyWait)
		s.publish("/1.pt", "x", false)
		time.Sleep(busyWait)
		s.publish("/2.pt", "x", false)
		s.must(s.Apply(s.ctx, Change{Path: "/1.pt", Header: s.Header(), Command: func(h metastore.Header) Command {
			return metastore.Delete{Header: h, Path: "/1.pt"}
		}}))
		time.Sleep(2 * mostPause)
		if s.has("1.pt") || !s.has("2.pt") || s.Store.Parked(s.Store.MountAt("/").ID, metastore.Conflict) != 1 {
			t.Error("the removal still waits, or the conflict is gone")
		}
	})
}

// slowWith is a store that takes a minute for one name.
type slowWith struct {
	*mem.UFS
	name string
}

func (s slowWith) PutFile(ctx context.Context, d ufs.Draft, content []byte) (ufs.Info, error) {
	if d.Name == s.name {
		time.Sleep(time.Minute)
	}
	return s.UFS.PutFile(ctx, d, content)
}

// An unmount would otherwise end the upload of a large checkpoint because of a conflict elsewhere.
func TestFlushHearsOfAConflictWhenTheRestHasArrived(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := mem.New()
		s := newStand(t, slowWith{store, "model"})
		s.publish("/config", "ours", false)
		store.Put("config", []byte("theirs"))
		s.publish("/model", "x", false)
		parked := func(flush bool) int64 {
			report, err := s.Backlog(s.ctx, &clusterpb.BacklogRequest{Path: "/", Flush: flush, UpTo: s.Store.LastRecord()})
			s.must(nil, err)
			return report.Mounts[0].Parked
		}
		time.Sleep(busyWait)
		if flush, report := parked(true), parked(false); flush != 0 || report != 1 {
			t.Errorf("during the upload, a flush hears of %d parked changes and a report of %d", flush, report)
		}
		time.Sleep(2 * time.Minute)
		if flush := parked(true); flush != 1 {
			t.Errorf("after the upload, a flush hears of %d parked changes", flush)
		}
	})
}

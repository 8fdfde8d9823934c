package writeback

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/wire"
	"goosefs/metastore"
	"goosefs/test/standin"
)

// A journal of format 7 has more pending files than one command converts, and links that only the namespace has.
func TestOldDataReachesTheBucket(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		leader := &reopening{t: t, bucket: standin.New(standin.Rules{})}
		leader.reopen()
		s := newStand(t, nil, func(o *Options) {
			old := o.Leader.(*stand)
			leader.Leader, o.Leader = old, leader
			commands := []Command{
				metastore.RaiseFormat{Format: 7},
				metastore.CreateSymlink{Header: old.Header(), Path: "/link", Target: "0"},
				metastore.CreateSymlink{Header: old.Header(), Path: "/pipe", Target: wire.SpecialTarget + "fifo"},
			}
			for i := range convertBatch + 1 {
				commands = append(commands, metastore.PublishFile{Header: old.Header(), Path: fmt.Sprint("/", i), Persist: true})
			}
			for _, c := range commands {
				old.must(old.ProposeReserved(t.Context(), c))
			}
		})
		time.Sleep(time.Minute)
		stored := leader.bucket.Objects()
		if changes, _ := s.store.Backlog(1); changes != 0 || stored["link"] == nil || stored["pipe"] != nil {
			t.Errorf("%d changes are pending; the bucket has the link: %v, the pipe: %v", changes, stored["link"] != nil, stored["pipe"] != nil)
		}
		for i := range convertBatch + 1 {
			if stored[fmt.Sprint(i)] == nil {
				t.Fatalf("the bucket lacks file %d", i)
			}
		}
	})
}

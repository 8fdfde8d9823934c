package writeback

import (
	"testing"
	"testing/synctest"
	"time"

	"goosefs/metastore"
	"goosefs/test/mem"
)

func TestAwaitPathOutlastsACanceledRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, proceed := newStand(t, mem.New()), make(chan struct{})
		s.must(nil, s.mkdir("/d", false))
		s.publish("/d/f", "x", false)
		s.beforeSteps.Store(new(func() { <-proceed }))
		stored := make(chan bool, 1)
		go func() { stored <- s.AwaitPath(s.ctx, s.store.MountAt("/"), "/d") == nil && s.has("d") }()
		synctest.Wait()
		s.must(s.Apply(s.ctx, Change{Path: "/d/f", Header: s.Header(), Command: func(h metastore.Header) Command {
			return metastore.Delete{Header: h, Path: "/d/f"}
		}}))
		time.Sleep(2 * s.Every)
		close(proceed)
		if !<-stored {
			t.Error("the wait has ended before the store had the directory")
		}
	})
}

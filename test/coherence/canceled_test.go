package coherence

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
)

// A change that commits after its caller was killed reaches all mounts, including the caller's.
func TestCanceledChangeIsPushed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, ctx := startCrowdedWith(t, 3), t.Context()
		succeed(t, c.admin.Touch(ctx, "/job/old"))
		own, other := c.mount("own"), c.mount("other")
		succeed(t, own.session.Subscribe(ctx, "/job"), other.session.Subscribe(ctx, "/job"))
		time.Sleep(time.Minute) // until the source has the file
		own.notified.Store(0)
		other.notified.Store(0)
		leader := c.Leader()
		links := func(change func(from, to string)) {
			change(rolestest.MasterName(leader), rolestest.MasterName((leader+1)%3))
			change(rolestest.MasterName(leader), rolestest.MasterName((leader+2)%3))
		}
		links(c.Net.Silence)
		killed, kill := context.WithCancel(client.WithDefaultWriteType(ctx, client.AsyncThrough))
		time.AfterFunc(10*time.Millisecond, kill)
		if err := own.fs.Remove(killed, "/job/old", client.RemoveOptions{Quiet: true}); err == nil {
			t.Fatal("removed without a quorum")
		}
		synctest.Wait()
		links(c.Net.Heal)
		time.Sleep(100 * time.Millisecond)
		if _, err := c.admin.Stat(ctx, "/job/old", client.StatOptions{}); !errors.Is(err, syscall.ENOENT) {
			t.Fatalf("the removal did not commit: %v", err)
		}
		if own.notified.Load() == 0 || other.notified.Load() == 0 {
			t.Errorf("the caller's mount got %d changes, and another one %d", own.notified.Load(), other.notified.Load())
		}
	})
}

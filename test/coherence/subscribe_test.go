package coherence

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/test/rolestest"
)

// A subscription that the leader does not confirm costs the mount its lease, unless its caller gives up first. It is in force when the
// mount is back.
func TestUnconfirmedSubscription(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, ctx, master := startCrowded(t), t.Context(), rolestest.MasterName(0)
		m := c.mount("reader")
		c.Net.Silence("reader", master)
		interrupted, interrupt := context.WithCancel(ctx)
		time.AfterFunc(time.Millisecond, interrupt)
		if err := m.session.Subscribe(interrupted, "/job"); !errors.Is(err, context.Canceled) {
			t.Errorf("an interrupted subscription: %v", err)
		}
		succeed(t, m.session.Subscribe(ctx, "/job"))
		if m.session.Leased() {
			t.Error("the mount has a lease, and the leader lacks its subscription")
		}
		c.Net.Heal("reader", master)
		m.session.Sync(ctx)
		succeed(t, c.admin.Touch(ctx, "/job/new"))
		if !m.session.Leased() || m.notified.Load() == 0 {
			t.Errorf("afterwards it has a lease: %t, and got %d changes", m.session.Leased(), m.notified.Load())
		}
	})
}

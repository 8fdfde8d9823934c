package sessions

import (
	"context"
	"time"

	"goosefs/wire/clusterpb"
)

// DemandWait bounds the wait for a mount that keeps its lease, but does not get its work published. Mounts rely on it: see yieldWithin
// in package draft.
const DemandWait = 10 * time.Second

// demand is one that is under way. Table.mu guards it.
type demand struct {
	message  *clusterpb.Demand
	declined bool // by any mount
}

// Demand has the writable mounts publish what they hold back, but for those of one client; empty is none. It returns when they have, or their
// leases have ended. A demand has an answer of its own, apart from acknowledgements: it leads to changes that other mounts have to acknowledge.
func (t *Table) Demand(ctx context.Context, except string, d *clusterpb.Demand) (declined bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.demands++
	d.Id = t.demands
	open := &demand{message: d}
	var asked []*session
	for _, s := range t.othersLocked(except) {
		if s.demands == nil {
			continue
		}
		if s.demands[d.Id], asked = open, append(asked, s); s.stream != nil { // the others get it when they connect
			n := s.stream.noticeLocked()
			n.Demands = append(n.Demands, d)
		}
	}
	ctx, stop := context.WithTimeout(ctx, DemandWait)
	defer stop()
	for _, s := range asked {
		met := func() bool { return s.demands[d.Id] == nil }
		for !met() && time.Now().Before(s.leased) && ctx.Err() == nil {
			t.awaitLocked(ctx, s, s.leased, met)
		}
		delete(s.demands, d.Id)
	}
	return open.declined
}

package sessions

import (
	"context"
	"time"
)

// Announce returns when all mounts have told the leader of the files that they have made by themselves, or their leases have ended. That has
// an answer of its own, apart from acknowledgements: each of those files is a change that other mounts have to acknowledge.
func (t *Table) Announce(ctx context.Context) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.announce++
	asked, leases := t.announce, map[*session]time.Time{}
	for _, s := range t.sessions {
		if leases[s] = s.leased; s.stream != nil { // the others are asked when they connect
			s.stream.noticeLocked().Announce = asked
		}
	}
	for s, until := range leases {
		t.awaitLocked(ctx, s, until, func() bool { return s.announced >= asked })
	}
}

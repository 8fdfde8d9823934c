package wire

import "time"

// The durations are safe only if YieldWithin + Lease < DemandWait < SharedFor. A demand may take a lease to arrive, so the left side says
// that a mount which publishes in time comes before the waiting patch. The right side says that the patch is applied while its pages
// still count as shared.
const (
	// SessionLease is how long a mount trusts its caches after it has asked for a lease, and so how long a silent mount delays a change.
	SessionLease = 3 * time.Second
	// YieldWithin is how long a mount may take to publish its changes after a demand has arrived.
	YieldWithin = 6 * time.Second
	// DemandWait bounds the leader's wait for a mount that keeps its lease, but does not publish.
	DemandWait = 10 * time.Second
	// SharedFor is the least time for which a mount treats the pages of another host's patch as shared.
	SharedFor = 15 * time.Second
)

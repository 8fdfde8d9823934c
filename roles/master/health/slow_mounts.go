package health

import (
	"fmt"
	"time"

	"goosefs/internal/wire/clusterpb"
)

// slowAfter is the delay within a minute from which a FUSE mount that still answers is a fault. A restart of its process costs less.
const slowAfter = 5 * time.Second

// slowMountFaults names the FUSE mounts for which changes of other clients wait. One that is connected but silent delays them only
// until its lease ends, so any delay counts.
func slowMountFaults(sessions []*clusterpb.MountSession) (faults []*clusterpb.Fault) {
	for _, s := range sessions {
		delay := time.Duration(s.GetRecentDelayMs()) * time.Millisecond
		if delay == 0 || delay < slowAfter && !s.GetSilent() {
			continue
		}
		faults = append(faults, &clusterpb.Fault{
			Kind: slowMount, Subject: s.GetHost(),
			Problem: fmt.Sprintf("The FUSE mount %s on %s is slow: changes of other clients have waited %s for it within the last minute.",
				s.GetPoint(), s.GetHost(), delay.Round(100*time.Millisecond)),
			Remedy: "Check whether its process is stopped, its host is short of processors or memory, or its network loses packets. Unmounting it ends the waits.",
		})
	}
	return faults
}

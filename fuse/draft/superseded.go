package draft

import "goosefs/internal/client"

// Several hosts may empty one file before any of them has published that, as the ranks of a job do. The first publication removes the old
// bytes for all. What the file has after that is new work, which the other truncations leave alone. rival.go has the one exception.

// supersededBy says whether a version leaves a truncation nothing to do. The masters decide alike when they get the patch.
func (c *changes) supersededBy(v client.Info) bool {
	return c.Anew && c.Cut != nil && v.Emptied > c.AnewAt
}

// dropCut takes such a truncation back, so that programs here see the work of the others.
func (c *changes) dropCut() {
	if c.Cut, c.Anew = nil, false; len(c.Written) == 0 && c.Least == 0 {
		*c = changes{}
	}
}

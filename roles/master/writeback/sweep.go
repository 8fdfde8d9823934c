package writeback

import (
	"context"
	"time"

	"goosefs/ufs"
)

// sweepLimit is how long the sweep of one mount may take.
const sweepLimit = 10 * time.Minute

// Sweep removes what writers that died have left in the stores, and nobody has written for so long. It is for what no record knows
// of: the temporary files that earlier releases have left, and those of a leader that died before it could note them.
func (l *Log) Sweep(age time.Duration) {
	for _, m := range l.Store.Mounts() {
		if stopped(m) != nil {
			continue
		}
		ctx, cancel := context.WithTimeout(l.ctx, sweepLimit)
		swept := 0
		err := l.Leader.UseSource(m, func(u ufs.UFS) (err error) {
			if s, able := u.(ufs.Sweeper); able {
				swept, err = s.Sweep(ctx, age)
			}
			return err
		})
		cancel()
		switch {
		case err != nil && l.ctx.Err() == nil:
			l.Logger.Warn("cannot remove leftover temporary objects from an under file system", "mount", m.Path, "err", err)
		case swept > 0:
			l.Logger.Info("removed leftover temporary objects from an under file system", "mount", m.Path, "objects", swept)
		}
	}
}

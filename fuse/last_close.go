package fuse

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"goosefs/internal/proc"
)

// The kernel sends FLUSH for each descriptor that is closed, also for the copies of a child process. Only RELEASE says that none is left,
// and close does not wait for its answer. So for the rare change that needs the last close, the mount looks at the processes of its host.

// lastCloseWait bounds that look by default. A process may hold it up, and itself wait for the mount.
const lastCloseWait = 2 * time.Second

// isLastClose says whether it is sure that no descriptor is left that can write to the file. The closed one is gone already.
func (n node) isLastClose(thread uint32) bool {
	dev, wait := proc.RecordedDevice(n.m.nodes.file), cmp.Or(n.m.opts.LastCloseWait, lastCloseWait)
	return dev != "" && provenWithin(wait, func() bool { return proc.Sees(thread) && !proc.MayBeWritten(dev, n.ino()) })
}

// hasOtherWriter reports whether a descriptor is found that may write to the file.
func (n node) hasOtherWriter() bool {
	dev, wait := proc.RecordedDevice(n.m.nodes.file), cmp.Or(n.m.opts.LastCloseWait, lastCloseWait)
	return dev != "" && provenWithin(wait, func() bool { return proc.MayBeWritten(dev, n.ino()) })
}

// provenWithin is false if the answer takes too long.
func provenWithin(wait time.Duration, is func() bool) bool {
	var proven atomic.Bool
	runFor(context.Background(), wait, func() { proven.Store(is()) })
	return proven.Load()
}

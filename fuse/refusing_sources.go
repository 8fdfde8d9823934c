package fuse

import (
	"context"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/client"
)

// The masters refuse a new file at once if its source is known to refuse writes, or if it has none. Of a file that exists they would hear only at
// its close, whose error a shell ignores. So the open for writing asks them.

const (
	// trustedFor is how long a mount asks no more about a source of which the masters have no doubt.
	trustedFor = 5 * time.Second
	// refusalWait bounds the question. Masters that are away say no at the close, if at all.
	refusalWait = 2 * time.Second
)

// trustedSources has, by the id of a source, until when it is not asked about.
type trustedSources struct{ until sync.Map }

// checkSource returns EACCES if the source of a file is known to refuse a write of it, and EROFS if no source would get that.
func (n node) checkSource(ctx context.Context) error {
	c, last := n.m.changes, n.last()
	if last == nil || n.m.opts.WriteType == client.MustCache {
		return nil
	}
	if until, found := c.trusted.until.Load(last.Info.MountID); found && time.Now().Before(until.(time.Time)) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, refusalWait)
	defer cancel()
	doubted, err := c.fs.CheckWrite(ctx, n.path())
	if errnoOf(err) == syscall.EACCES && doubted || errnoOf(err) == syscall.EROFS {
		return err
	}
	if !doubted && last.Info.MountID != 0 { // outside all sources the answer depends on the directory
		c.trusted.until.Store(last.Info.MountID, time.Now().Add(trustedFor))
	}
	return nil
}

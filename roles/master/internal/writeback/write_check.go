package writeback

import (
	"context"
	"path"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/limit"
)

// How long the result of a check is believed.
const (
	acceptedFor = 10 * time.Second // in the whole mount
	refusedFor  = time.Second      // in the same directory
)

// writeCheck keeps writers from piling up files that a bucket will never take. While a change of a mount is parked as refused, the bucket is
// asked whether it takes a new file before that is acknowledged. So writes work again as soon as the keys do, and in other directories if
// only some are denied.
type writeCheck struct {
	turn    chan struct{} // full during a check: many writers share one
	until   time.Time
	dir     string // of the refusal
	refusal error
}

// checkWrite returns EACCES if the store of a mount is known to refuse the file at a path.
func (l *Log) checkWrite(ctx context.Context, m metastore.Mount, file string) error {
	if l.Store.Parked(m.ID, metastore.Refused) == 0 || stopped(m) != nil {
		return nil
	}
	entry, _ := l.writeChecks.LoadOrStore(m.ID, &writeCheck{turn: make(chan struct{}, 1)})
	c := entry.(*writeCheck)
	select {
	case c.turn <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-c.turn }()
	if dir := path.Dir(file); !time.Now().Before(c.until) || c.refusal != nil && c.dir != dir {
		c.dir, c.refusal = dir, nil
		_ = l.use(m, func(s store) error { // one that cannot be opened has refused nothing
			c.refusal = ufs.CheckWritable(ctx, s.plain, nameIn(m, file))
			return nil
		})
		c.until = time.Now().Add(acceptedFor)
		if c.refusal != nil {
			c.until = time.Now().Add(refusedFor)
		}
	}
	if c.refusal == nil {
		return nil
	}
	return errorf(file, syscall.EACCES, "cannot write %s: the under file system refuses writes: %v", file, limit.WithoutPath(c.refusal))
}

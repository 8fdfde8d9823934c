package link

import (
	"context"
	"syscall"
	"time"

	"goosefs/ufs"
)

// FORMERLY Package ping tells a source that is down from one that lists slowly. A bucket shows its top only by a listing, and a page of that may take
// half a minute. It answers a request for one key at once.

const (
	// patience is how long the top may take before a key is asked for.
	patience = 3 * time.Second
	// absent is a name that no file has.
	absent = ".goosefs-ping"
)

// whenAlive calls f if a bucket answers a request for a key, which is sent after some patience. stop prevents that request.
func whenAlive(ctx context.Context, u ufs.UFS, f func()) (stop func() bool) {
	return time.AfterFunc(patience, func() {
		if bucket, is := u.(ufs.KeyReader); is {
			if _, _, err := bucket.StatKey(ctx, absent); err == nil || ufs.Errno(err) == syscall.ENOENT {
				f()
			}
		}
	}).Stop
}

// Ping returns nil if a source answers.
func Ping(ctx context.Context, u ufs.UFS) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	alive := make(chan struct{})
	defer whenAlive(ctx, u, func() { close(alive); cancel() })()
	_, err := u.Stat(ctx, "")
	select {
	case <-alive:
		return nil
	default:
		return err
	}
}

// PingTop describes the top of a source. If that is alive, a [WithPagedTimeout] of the context leaves it the time for a page.
func PingTop(ctx context.Context, u ufs.UFS) (ufs.Info, error) {
	asking, cancel := context.WithCancel(ctx)
	defer cancel()
	defer whenAlive(asking, u, func() { Prolong(ctx) })()
	return u.Stat(ctx, "")
}

package draft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"syscall"

	"goosefs/internal/client"
)

// A file that is locked on this host is published under the mount's lease of locks, and never through the queue. The leader refuses that if
// the mount has lost the lease. Changes that a publication leaves behind stay bound to its lease, also after the lock has ended.

var errLockLost = fmt.Errorf("the file was locked, and its host lost the lock while it could not reach the masters: %w", syscall.EIO)

// underLock runs publish in a turn, with a context that names the lease of the changes, if they have one.
func (f *File) underLock(ctx context.Context, publish func(context.Context) error) error {
	lease := f.Lease
	if locked := f.files.opts.LockLease; locked != nil {
		lease = cmp.Or(lease, locked(f.number))
	}
	if lease == 0 {
		return publish(ctx)
	}
	f.Lease = lease
	err := publish(client.UnderLocks(ctx, lease))
	if f.Dirty {
		f.Lease = lease
		f.noteIfPossible()
	} else {
		f.Lease = 0
	}
	if errors.Is(err, syscall.ENOLCK) {
		return errLockLost
	}
	return err
}

// UnderLease lists the open files whose changes are bound to a lease.
func (x *Files) UnderLease() (numbers []int64) {
	for _, f := range x.openFiles() {
		f.mu.RLock()
		if f.Lease != 0 {
			numbers = append(numbers, f.number)
		}
		f.mu.RUnlock()
	}
	return numbers
}

// LoseLock drops and reports the changes of a file whose lock is lost. No program may change the file meanwhile.
func (f *File) LoseLock() {
	f.mu.Lock()
	defer f.mu.Unlock()
	defer f.takeTurn(false)()
	if f.Lease = 0; f.stage == removed { // nobody else will see them
		return
	}
	defer f.countCut(f.size())
	f.endTransfer(nil)
	f.reportDrop(errLockLost)
	f.dropChanges()
	f.whole = f.info.Length == 0
	f.noteIfPossible()
	f.unlocked(f.files.ledger().Deliver)
}

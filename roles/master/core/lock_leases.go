package core

import (
	"context"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/metastore"
	"goosefs/roles/master/writeback"
)

// lockJournal is a [locks.Journal].
type lockJournal struct {
	*metastore.Store
	core *Core
}

// RecordLockLeases logs the ids of the leases.
func (j lockJournal) RecordLockLeases(ctx context.Context, sessions []uint64) error {
	_, err := j.core.ProposeReserved(ctx, metastore.SetLockLeases{Header: j.core.Header(), IDs: sessions})
	return err
}

// holdLocks refuses a change that was made under locks which its mount has lost. Otherwise the mount keeps them until release is called.
func (co *Core) holdLocks(ctx context.Context, c writeback.Change) (release func(), err error) {
	session := wire.LockLeaseOf(ctx)
	if session == 0 || c.Repeated {
		return func() {}, nil
	}
	t, err := co.Leads()
	if err != nil {
		return nil, err
	}
	release, held := t.Locks.Hold(session, time.Now())
	if !held {
		return nil, metastore.NewError("write", c.Path, syscall.ENOLCK, "%s was written under a lock that its host has lost", c.Path)
	}
	return release, nil
}

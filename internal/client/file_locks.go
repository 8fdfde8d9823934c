package client

import (
	"context"
	"time"

	"goosefs/internal/filelock"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

// KeepLocksEvery is how often a session tells of its locks. It may fail to do so for 10 s.
const KeepLocksEvery = 2500 * time.Millisecond

// LockedFile is what the masters call a file when they speak of its locks, whatever its name and version are.
type LockedFile string

// LockRequest is a lock that a program wants.
type LockRequest struct {
	filelock.Lock
	Path   string
	Number int64      // of the file, wherever that is; 0: not known
	File   LockedFile // empty: not known

	Test      bool          // nothing is taken
	Wait      time.Duration // for others; a second at most
	Blocks    bool          // the wait counts in the search for deadlocks
	Continues bool          // a lock has been granted under the lease before
}

// LockReply is what becomes of a [LockRequest].
type LockReply struct {
	File     LockedFile
	Conflict *filelock.Lock // somebody has this one
	Starting bool           // the masters do not know yet who has which lock: ask again
	Revoked  bool           // the lease is lost, and gets no more locks
	Deadlock bool           // the wait would never end
	// Fence: what others changed before the lock was taken is known when the [Session] has told of this path; empty: it is known.
	Fence string
}

// Lock takes a lock for a program, or tests whether it could.
func (f *FS) Lock(ctx context.Context, l LockRequest) (LockReply, error) {
	req := &clusterpb.SetLockRequest{
		Action: clusterpb.SetLockRequest_TAKE, Path: l.Path, Number: l.Number, Lock: wire.LockMessage(l.File, l.Lock), WaitMs: l.Wait.Milliseconds(),
		Blocks: l.Blocks, Continues: l.Continues,
	}
	if l.Test {
		req.Action = clusterpb.SetLockRequest_TEST
	}
	r, err := clusterpb.NewLocksClient(f.toLeader("lock", l.Path)).SetLock(ctx, req)
	if err != nil {
		return LockReply{}, err
	}
	reply := LockReply{File: LockedFile(r.GetFile()), Starting: r.GetStarting(), Revoked: r.GetRevoked(), Deadlock: r.GetDeadlock(), Fence: r.GetFence()}
	if r.GetConflict() != nil {
		reply.Conflict = new(wire.LockOf(r.GetConflict()))
	}
	return reply, nil
}

// Unlock gives up what a program has locked in a range.
func (f *FS) Unlock(ctx context.Context, path string, file LockedFile, l filelock.Lock) error {
	req := &clusterpb.SetLockRequest{Action: clusterpb.SetLockRequest_GIVE_UP, Path: path, Lock: wire.LockMessage(file, l)}
	return change(ctx, clusterpb.NewLocksClient(f.toLeader("unlock", path)).SetLock, req)
}

// KeepLocks says that a session lives, and all locks that it has. It reports whether the leader has revoked the session's lease,
// which may happen after it was silent for too long.
func (f *FS) KeepLocks(ctx context.Context, session uint64, locks map[LockedFile][]filelock.Lock) (revoked bool, err error) {
	req := &clusterpb.KeepLocksRequest{Session: session}
	for file, list := range locks {
		for _, l := range list {
			req.Locks = append(req.Locks, wire.LockMessage(file, l))
		}
	}
	reply, err := clusterpb.NewLocksClient(f.toLeader("lock", "/")).KeepLocks(unordered(ctx), req)
	return reply.GetRevoked() || len(reply.GetLost()) > 0, err
}

// UnderLocks returns a context whose calls name a lease of locks. Their changes of files fail with ENOLCK if that is lost. Locks that are
// taken without it have a lease with the number of their session.
func UnderLocks(ctx context.Context, lease uint64) context.Context {
	return wire.WithLockLease(ctx, lease)
}

package client

import (
	"context"
	"time"

	"goosefs/filelock"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
)

// KeepLocksEvery is how often a session tells of its locks. It may fail to do so for 10 s.
const KeepLocksEvery = 2500 * time.Millisecond

// LockedFile is what the masters call a file when they speak of its locks, whatever its name and version are.
type LockedFile string

// LockReply is what becomes of a lock that somebody wants.
type LockReply struct {
	File     LockedFile
	Conflict *filelock.Lock // somebody has this one
	Starting bool           // the masters do not know yet who has which lock: ask again
	// Fence: what others changed before the lock was taken is known when the [Session] has told of this path; empty: it is known.
	Fence string
}

// Lock takes a lock for a program, or tests whether it could. file is empty if it is not known. It waits for others for a second at most.
func (f *FS) Lock(ctx context.Context, path string, file LockedFile, l filelock.Lock, test bool, wait time.Duration) (LockReply, error) {
	return f.LockNumber(ctx, path, 0, file, l, test, wait)
}

// LockNumber is [FS.Lock] of the file with a number, wherever that is.
func (f *FS) LockNumber(ctx context.Context, path string, number int64, file LockedFile, l filelock.Lock, test bool, wait time.Duration) (LockReply, error) {
	req := &clusterpb.SetLockRequest{Action: clusterpb.SetLockRequest_TAKE, Path: path, Number: number, Lock: wire.LockMessage(file, l), WaitMs: wait.Milliseconds()}
	if test {
		req.Action = clusterpb.SetLockRequest_TEST
	}
	r, err := clusterpb.NewLocksClient(f.toLeader("lock", path)).SetLock(ctx, req)
	if err != nil {
		return LockReply{}, err
	}
	reply := LockReply{File: LockedFile(r.GetFile()), Starting: r.GetStarting(), Fence: r.GetFence()}
	if r.GetConflict() != nil {
		l := wire.LockOf(r.GetConflict())
		reply.Conflict = &l
	}
	return reply, nil
}

// Unlock gives up what a program has locked in a range.
func (f *FS) Unlock(ctx context.Context, path string, file LockedFile, l filelock.Lock) error {
	req := &clusterpb.SetLockRequest{Action: clusterpb.SetLockRequest_GIVE_UP, Path: path, Lock: wire.LockMessage(file, l)}
	return change(ctx, clusterpb.NewLocksClient(f.toLeader("unlock", path)).SetLock, req)
}

// KeepLocks says that a session lives, and all locks that it has. The result are those that others have taken since, which
// happens after it was silent for too long.
func (f *FS) KeepLocks(ctx context.Context, session uint64, locks map[LockedFile][]filelock.Lock) (lost map[LockedFile][]filelock.Lock, err error) {
	req := &clusterpb.KeepLocksRequest{Session: session}
	for file, list := range locks {
		for _, l := range list {
			req.Locks = append(req.Locks, wire.LockMessage(file, l))
		}
	}
	reply, err := clusterpb.NewLocksClient(f.toLeader("lock", "/")).KeepLocks(unordered(ctx), req)
	lost = make(map[LockedFile][]filelock.Lock)
	for _, l := range reply.GetLost() {
		lost[LockedFile(l.GetFile())] = append(lost[LockedFile(l.GetFile())], wire.LockOf(l))
	}
	return lost, err
}

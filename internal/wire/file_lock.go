package wire

import (
	"context"
	"strconv"

	"goosefs/internal/filelock"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc/metadata"
)

// LockOf is the lock that a message describes.
func LockOf(l *clusterpb.FileLock) filelock.Lock {
	return filelock.Lock{
		Owner:     filelock.Owner{Session: l.GetSession(), Program: l.GetProgram(), Flock: l.GetFlock()},
		Exclusive: l.GetExclusive(), First: l.GetFirst(), Last: l.GetLast(), PID: l.GetPid(),
	}
}

// LockMessage describes a lock of a file.
func LockMessage[File ~string](file File, l filelock.Lock) *clusterpb.FileLock {
	return &clusterpb.FileLock{
		File: []byte(file), Session: l.Session, Program: l.Program, Flock: l.Flock,
		Exclusive: l.Exclusive, First: l.First, Last: l.Last, Pid: l.PID,
	}
}

const lockLeaseKey = "goosefs-lock-lease"

// WithLockLease makes a call say under which lease its locks are held, or its change was made.
func WithLockLease(ctx context.Context, lease uint64) context.Context {
	return metadata.AppendToOutgoingContext(ctx, lockLeaseKey, strconv.FormatUint(lease, 16))
}

// LockLeaseOf is what the caller of a server's handler gave to [WithLockLease], or 0.
func LockLeaseOf(ctx context.Context) (lease uint64) {
	if said := metadata.ValueFromIncomingContext(ctx, lockLeaseKey); len(said) > 0 {
		lease, _ = strconv.ParseUint(said[0], 16, 64)
	}
	return lease
}

package wire

import (
	"goosefs/filelock"
	"goosefs/wire/clusterpb"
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

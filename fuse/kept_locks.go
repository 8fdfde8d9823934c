package fuse

import (
	"sync/atomic"

	"goosefs/client"
	"goosefs/filelock"
)

// lockSlots is how many locks the programs of one mount can have.
const lockSlots = 1 << 12

// keptLock is a lock that a program has, for the next process of the mount.
type keptLock struct {
	node                         atomic.Uint64 // 0: nobody has it
	file                         [16]byte      // as the masters call it
	program, handle, first, last uint64
	pid, kind                    uint32
}

const (
	lockExclusive = 1 << iota
	lockFlock
)

// lockTable has the locks of a mount's programs, and keeps them in the shared memory.
type lockTable struct {
	kept    *kept // nil: the mount has ended
	session uint64
	files   map[uint64]*lockedFile // by node
	free    []int                  // slots
}

type lockedFile struct {
	file    client.LockedFile
	locks   []filelock.Lock
	handles map[uint64]uint64 // by which a program took its last lock by fcntl
	slots   []int
	holders map[filelock.Owner]holder
}

// newLockTable goes on with the locks that earlier processes have noted, but for those of nodes that are void.
func newLockTable(k *kept, void func(node uint64) bool) *lockTable {
	t := &lockTable{kept: k, session: k.session.Load(), files: make(map[uint64]*lockedFile)}
	for i := range k.locks {
		s := &k.locks[i]
		node := s.node.Load()
		if node == 0 || void(node) {
			s.node.Store(0)
			t.free = append(t.free, i)
			continue
		}
		f := t.files[node]
		if f == nil {
			f = &lockedFile{file: client.LockedFile(s.file[:]), handles: make(map[uint64]uint64)}
			t.files[node] = f
		}
		l := filelock.Lock{
			Owner:     filelock.Owner{Session: t.session, Program: s.program, Flock: s.kind&lockFlock != 0},
			Exclusive: s.kind&lockExclusive != 0, First: s.first, Last: s.last, PID: s.pid,
		}
		f.locks = filelock.With(f.locks, l) // a process that died may have left it twice
		f.slots = append(f.slots, i)
		if !l.Flock {
			f.handles[l.Program] = s.handle
		}
	}
	return t
}

// room says whether there is some for one more lock, which may part another one.
func (t *lockTable) room() bool { return len(t.free) > 2 }

// set gives the file of a node other locks. The new ones are there before the old ones go.
func (t *lockTable) set(node uint64, f *lockedFile, locks []filelock.Lock) {
	if t.kept == nil {
		return
	}
	f.locks = locks
	var slots []int
	for _, l := range locks {
		if len(t.free) == 0 {
			break // the next process will not know of it
		}
		i := t.free[len(t.free)-1]
		t.free = t.free[:len(t.free)-1]
		slots = append(slots, i)
		s := &t.kept.locks[i]
		copy(s.file[:], f.file)
		s.program, s.handle, s.first, s.last, s.pid, s.kind = l.Program, f.handles[l.Program], l.First, l.Last, l.PID, 0
		if l.Exclusive {
			s.kind |= lockExclusive
		}
		if l.Flock {
			s.kind |= lockFlock
		}
		s.node.Store(node)
	}
	for _, i := range f.slots {
		t.kept.locks[i].node.Store(0)
		t.free = append(t.free, i)
	}
	f.slots = slots
	if len(locks) == 0 {
		delete(t.files, node)
	} else {
		t.files[node] = f
	}
}

// all are the locks of the mount, as the masters are told of them.
func (t *lockTable) all() map[client.LockedFile][]filelock.Lock {
	all := make(map[client.LockedFile][]filelock.Lock)
	for _, f := range t.files {
		all[f.file] = append(all[f.file], f.locks...)
	}
	return all
}

package fuse

import (
	"slices"
	"sync/atomic"

	"goosefs/internal/client"
	"goosefs/internal/filelock"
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
	lockLost // the slot has a [loss]: one of its lockers, and upTo as first
)

// lockTable has the locks of a mount's programs, and keeps them in the shared memory.
type lockTable struct {
	kept    *kept // nil: the mount has ended
	session uint64
	files   map[uint64]*lockedFile // by node
	losses  map[uint64]*loss       // by node, while it is open
	losing  []uint64               // nodes whose losses are not complete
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
	t := &lockTable{kept: k, session: k.session.Load(), files: make(map[uint64]*lockedFile), losses: make(map[uint64]*loss)}
	for i := range k.locks {
		s := &k.locks[i]
		node := s.node.Load()
		if node == 0 || void(node) {
			s.node.Store(0)
			t.free = append(t.free, i)
			continue
		}
		if s.kind&lockLost != 0 {
			if t.losses[node] == nil {
				t.losses[node] = &loss{}
			}
			lost := t.losses[node]
			lost.upTo, lost.lockers, lost.slots = max(lost.upTo, s.first), append(lost.lockers, s.handle), append(lost.slots, i)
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
		s := t.takeSlot(&slots)
		if s == nil {
			break // the next process will not know of it
		}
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
	t.freeSlots(f.slots)
	f.slots = slots
	if len(locks) == 0 {
		delete(t.files, node)
	} else {
		t.files[node] = f
	}
}

// takeSlot adds a free slot to a list, and returns it; nil: there is none.
func (t *lockTable) takeSlot(slots *[]int) *keptLock {
	if len(t.free) == 0 {
		return nil
	}
	i := t.free[len(t.free)-1]
	t.free, *slots = t.free[:len(t.free)-1], append(*slots, i)
	return &t.kept.locks[i]
}

func (t *lockTable) freeSlots(slots []int) {
	for _, i := range slots {
		t.kept.locks[i].node.Store(0)
	}
	t.free = append(t.free, slots...)
}

// lose replaces the locks of a node by a [loss].
func (t *lockTable) lose(node, upTo uint64) {
	next := &loss{upTo: upTo}
	if old := t.losses[node]; old != nil {
		next.lockers = slices.Clone(old.lockers)
	}
	f := t.files[node]
	if f == nil {
		f = &lockedFile{}
	}
	for _, l := range f.locks {
		if l.Flock {
			next.lockers = append(next.lockers, l.Program)
		} else {
			next.lockers = append(next.lockers, f.handles[l.Program])
		}
	}
	t.setLoss(node, next)
	t.set(node, f, nil)
}

// setLoss gives a node another loss, or none. The new one is there before the old one goes.
func (t *lockTable) setLoss(node uint64, next *loss) {
	if t.kept == nil {
		return
	}
	old := t.losses[node]
	delete(t.losses, node)
	if next != nil {
		next.lockers = slices.Compact(slices.Sorted(slices.Values(append(next.lockers, 0)))) // no handle is 0, and upTo needs a slot
		for _, handle := range next.lockers {
			if s := t.takeSlot(&next.slots); s != nil {
				s.kind, s.handle, s.first = lockLost, handle, next.upTo
				s.node.Store(node)
			}
		}
		t.losses[node] = next
	}
	if old != nil {
		t.freeSlots(old.slots)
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

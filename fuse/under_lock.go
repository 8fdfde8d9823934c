package fuse

import (
	"cmp"
	"slices"
	"sync/atomic"
	"syscall"

	"goosefs/internal/filelock"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// The next holder of a lock is to see what the last one wrote, also in other files that it keeps open. The end of a lock must not publish
// the unfinished work of other programs, though. So the mount notes which thread has changed a file last, and when.

// holder is the thread that took an owner's last exclusive lock of a file. Its thread and process are 0 if they are not known: the program is outside the PID
// namespace of the mount, or an earlier process of the mount gave it the lock.
type holder struct {
	thread, process uint32
	since           uint64 // [fileLocks.taken] from which on the owner has had such a lock
}

// lastChange is the last change that a program made to an open file.
type lastChange struct {
	thread atomic.Uint32 // 0: it is not known
	at     atomic.Uint64 // [fileLocks.taken] then
}

// noteChange is called before a thread changes an open file. The handle and the lock owner are 0 if the request has none.
func (n node) noteChange(fh uint64, thread uint32, owner uint64) {
	n.m.handles.writers.of(fh).authors.Add(authorCaller{Thread: thread, Table: owner})
	if o := n.m.openNodes.find(n.id); o != nil && n.m.locks != nil {
		o.changed.thread.Store(thread)
		o.changed.at.Store(n.m.locks.taken.Load())
	}
}

// noteHolder is called with the lock of the table, before a thread gets an exclusive lock.
func (l *fileLocks) noteHolder(f *lockedFile, want filelock.Lock, thread uint32) {
	holders := make(map[filelock.Owner]holder) // without those whose locks have ended
	for _, o := range f.locks {
		if o.Exclusive {
			holders[o.Owner] = f.holders[o.Owner]
		}
	}
	h, holds := holders[want.Owner]
	if !holds {
		h.since = l.taken.Add(1)
	}
	h.thread, h.process = thread, want.PID
	holders[want.Owner], f.holders = h, holders
}

// share is called before a program gives up a range or makes it a shared one. If it had some of that exclusively, whoever locks the file
// next is to see what was written. An error says why that is not so.
func (l *fileLocks) share(locked node, ending filelock.Lock) syscall.Errno {
	ends := func(o filelock.Lock) bool {
		return o.Exclusive && o.Owner == ending.Owner && o.First <= ending.Last && ending.First <= o.Last
	}
	l.mu.Lock()
	f := l.mu.files[locked.id]
	if f == nil || !slices.ContainsFunc(f.locks, ends) {
		l.mu.Unlock()
		return 0
	}
	h := f.holders[ending.Owner]
	l.mu.Unlock()
	var others errgroup.Group
	others.SetLimit(followsAtOnce)
	for _, n := range l.m.openDrafts() {
		if n != locked && h.wrote(n) {
			others.Go(n.shareOrWarn)
		}
	}
	return errnoOf(cmp.Or(others.Wait(), locked.shareOrWarn()))
}

// cooperate is for a file that is written under a lock, see [draft.File.Cooperate].
func (n node) cooperate() {
	if f := n.draft(); f != nil {
		f.Cooperate()
	}
}

func (n node) shareOrWarn() error {
	n.cooperate()
	err := n.share()
	if err != nil {
		n.m.unpublished(n.path(), err)
	}
	return err
}

// openDrafts are the nodes that are open for writing.
func (m *view) openDrafts() (nodes []node) {
	if m.changes != nil {
		for _, number := range m.changes.files.OpenNumbers() {
			nodes = append(nodes, node{m, m.inodes.identity(uint64(number))})
		}
	}
	return nodes
}

// wrote says whether a file counts as written under the holder's lock.
func (h holder) wrote(n node) bool {
	o, f := n.m.openNodes.find(n.id), n.draft()
	if o == nil || f == nil || o.changed.at.Load() < h.since {
		return false
	}
	thread := o.changed.thread.Load()
	return thread != 0 && thread == h.thread || !f.WrittenWhole() && mayBelongTo(thread, h.process)
}

// mayBelongTo is false if a thread is known to be of another process. Signal 0 only asks.
func mayBelongTo(thread, process uint32) bool {
	return thread == 0 || process != 0 && unix.Tgkill(int(process), int(thread), 0) != unix.ESRCH || unix.Kill(int(thread), 0) == unix.ESRCH
}

package fuse

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/filelock"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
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
	if o := n.opened(); o != nil && n.m.locks != nil {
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
	o, f := n.opened(), n.draft()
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

// loss names the descriptors of a file that fail with EIO, because the mount has lost a lock of it: those that took a lock, and all that
// could write by then. Their writes were in one draft. As in NFS 4, other files are not affected.
//
// The leader refuses the draft from the moment of the loss, see draft/changes.go. When the mount hears of it, it goes through these steps:
//
//  1. It admits no more changes of the file, and waits for those under way.
//  2. It drops the draft's changes.
//  3. It records the loss, and forgets the locks. Until now a publication has named the lost lease.
//  4. It begins another lease. A process that takes the mount over before that repeats all steps.
type loss struct {
	upTo    uint64   // the [handleAge] of the last writer that fails
	lockers []uint64 // handles
	slots   []int
}

// anyWriter stands for a handle that is yet to be opened.
const anyWriter = math.MaxUint64

// handleAge orders handles by when they were opened.
func handleAge(fh uint64) uint64 { return fh>>handleProcess<<handleProcess | fh&(handlePassed-1) }

func (s *loss) fails(fh uint64) bool {
	return s != nil && (fh&handleWritten != 0 && handleAge(fh) <= s.upTo || slices.Contains(s.lockers, fh))
}

// lost reports whether a descriptor has lost a lock.
func (l *fileLocks) lost(node, fh uint64) bool {
	if l == nil || !l.everLost.Load() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.losses[node].fails(fh) || fh&handleWritten != 0 && slices.Contains(l.mu.losing, node)
}

// changing serves a request that changes a file's bytes by a handle, unless that has lost a lock.
func (s *fileSystem) changing(node, fh uint64, change func() gofuse.Status) gofuse.Status {
	if o := s.m.openNodes.find(node); o != nil {
		o.changing.Add(1)
		defer o.changing.Add(-1)
	}
	if s.m.locks.lost(node, fh) {
		return gofuse.EIO
	}
	return change()
}

// settling serves a request that publishes a file or changes its locks. It fails if the handle has lost a lock, even while the request ran.
// The loss is complete by then, so the program can open the file again at once.
func (s *fileSystem) settling(node, fh uint64, settle func() gofuse.Status) gofuse.Status {
	l, code := s.m.locks, gofuse.EIO
	if !l.lost(node, fh) {
		code = settle()
	}
	if l.lost(node, fh) {
		code = gofuse.EIO
	}
	if code == gofuse.EIO && l != nil {
		l.tell(s.m.serving) // the leader may have refused the draft
	}
	return code
}

// leaseOf returns the lease under which a file is locked here, or 0.
func (l *fileLocks) leaseOf(number int64) uint64 {
	if l == nil || !l.has(l.m.inodes.identity(uint64(number))) {
		return 0
	}
	return l.lease.Load()
}

// leasedDrafts lists the nodes whose drafts need the lease.
func (l *fileLocks) leasedDrafts() (nodes []uint64) {
	if l.m.changes != nil {
		for _, number := range l.m.changes.files.UnderLease() {
			nodes = append(nodes, l.m.inodes.identity(uint64(number)))
		}
	}
	return nodes
}

// lose ends all locks, whose lease the leader has revoked. The caller holds calls for writing.
func (l *fileLocks) lose() {
	nodes := l.leasedDrafts()
	l.mu.Lock()
	nodes = slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(nodes, maps.Keys(l.mu.files)))))
	if l.mu.losing = nodes; len(nodes) > 0 {
		l.everLost.Store(true)
	}
	l.mu.Unlock()
	for _, id := range nodes {
		n := node{l.m, id}
		l.m.log.Error("a lock is lost, because no master could be reached for too long: the file must be opened again", "path", n.path())
		for o := l.m.openNodes.find(id); o != nil && o.changing.Load() > 0; {
			time.Sleep(time.Millisecond)
		}
		if f := n.draft(); f != nil {
			f.LoseLock()
		}
	}
	l.mu.Lock()
	for _, id := range nodes {
		l.mu.lose(id, l.m.handles.process<<handleProcess|l.m.handles.last.Load())
	}
	l.mu.losing = nil
	if l.lease.Add(1); l.mu.kept != nil {
		l.mu.kept.lostLeases.Add(1)
	}
	l.leased.Store(false)
	l.mu.Unlock()
	for _, id := range nodes {
		node{l.m, id}.forgetWritten() // so reads, too, come to the mount
	}
}

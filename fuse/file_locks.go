package fuse

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/filelock"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// Locks of files, by flock and fcntl, hold for the programs of all mounts: the leading master has them. It may revoke those of a mount that
// does not tell of them any more, see under_lock.go. The mount remembers them for the next leader, and for its own next process.

type fileLocks struct {
	m       *view
	masters Tree
	fences  fences
	resync  chan struct{} // holds one: the masters may believe something else
	told    atomic.Bool   // the masters may know locks of this mount
	taken   atomic.Uint64 // how often a file has been locked exclusively: the clock of under_lock.go

	lease    atomic.Uint64 // of all locks; it changes only while calls is held for writing
	leased   atomic.Bool   // a lock may have been granted under it
	everLost atomic.Bool   // false: the table has no losses

	// calls is held for reading while one lock changes here and there, and for writing while the masters are told of all.
	calls sync.RWMutex
	mu    struct {
		sync.Mutex
		*lockTable
	}
}

func newFileLocks(m *view, masters Tree) *fileLocks {
	l := &fileLocks{m: m, masters: masters, resync: make(chan struct{}, 1)}
	l.mu.lockTable = newLockTable(m.kept, m.inodes.inherited)
	l.lease.Store(l.mu.session + m.kept.lostLeases.Load())
	l.leased.Store(m.handles.process > 1)
	l.everLost.Store(len(l.mu.losses) > 0)
	return l
}

// close leaves the shared memory alone from now on, when the mount or its history has ended. It returns the nodes that are still locked.
func (l *fileLocks) close() (locked []uint64) {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.kept = nil
	return slices.Collect(maps.Keys(l.mu.files))
}

// has says whether a program of this mount has a lock of a node.
func (l *fileLocks) has(node uint64) bool {
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.files[node] != nil
}

// setLock takes a lock, or gives one up. Without wait it takes it at once or not at all.
func (s *fileSystem) setLock(cancel <-chan struct{}, in *gofuse.LkIn, wait bool) gofuse.Status {
	l := s.m.locks
	if l == nil {
		return gofuse.ENOSYS
	}
	n := node{s.m, in.NodeId}
	if in.Lk.Typ == syscall.F_UNLCK {
		return status(l.giveUp(n, l.lockOf(in)))
	}
	if in.Lk.Typ == syscall.F_RDLCK {
		if errno := l.share(n, l.lockOf(in)); errno != 0 {
			return status(errno)
		}
	}
	return status(l.take(cancel, n, in, wait))
}

// GetLk says who keeps a program from taking a lock.
func (s *fileSystem) GetLk(cancel <-chan struct{}, in *gofuse.LkIn, out *gofuse.LkOut) gofuse.Status {
	l := s.m.locks
	if l == nil {
		return gofuse.ENOSYS
	}
	n := node{s.m, in.NodeId}
	ctx, stop := s.m.request(cancel, &in.InHeader)
	defer stop()
	reply, err := l.ask(ctx, n, client.LockRequest{Lock: l.lockOf(in), Test: true})
	if err != nil {
		return status(s.m.failed("lock", n.path(), err))
	}
	out.Lk = gofuse.FileLock{Typ: syscall.F_UNLCK}
	if c := reply.Conflict; c != nil {
		out.Lk = gofuse.FileLock{Start: c.First, End: c.Last, Typ: syscall.F_RDLCK}
		if c.Exclusive {
			out.Lk.Typ = syscall.F_WRLCK
		}
		if c.Session == l.mu.session {
			out.Lk.Pid = c.PID
		}
	}
	return gofuse.OK
}

// lockOf is what a program asks for. A lock by flock is of an open file. The kernel calls that by its address in memory, which the next open
// file may have before this process hears that the last one was closed. So it goes by the number that it has here.
func (l *fileLocks) lockOf(in *gofuse.LkIn) filelock.Lock {
	owner := filelock.Owner{Session: l.mu.session, Program: in.Owner}
	if in.LkFlags&gofuse.LK_FLOCK != 0 {
		owner.Program, owner.Flock = in.Fh, true
	}
	return filelock.Lock{
		Owner:     owner,
		Exclusive: in.Lk.Typ == syscall.F_WRLCK, First: in.Lk.Start, Last: in.Lk.End, PID: in.Lk.Pid,
	}
}

// lockWait is how long one call to the masters waits for others.
const lockWait = time.Second

// closingWait is how long a call that does not want to wait does so all the same. The holder may have closed its file: the kernel tells its mount
// of that only after close has returned. Most locks by fcntl end before that, so only those of this mount get a moment.
func closingWait(held, want filelock.Lock) time.Duration {
	switch {
	case held.Flock:
		return 50 * time.Millisecond
	case held.Session == want.Session:
		return 10 * time.Millisecond
	}
	return 0
}

// take gives a program a lock. Others are waited for if it wants that, or as long as the masters do not know all locks.
func (l *fileLocks) take(cancel <-chan struct{}, n node, in *gofuse.LkIn, wait bool) syscall.Errno {
	ctx, stop := l.m.change(cancel, &in.InHeader)
	defer stop()
	want := l.lockOf(in)
	for waited := false; ; {
		stream, lease := l.m.trust.since.Load(), l.lease.Load()
		reply, err := l.takeNow(ctx, n, in, want)
		if err != nil {
			return l.m.failed("lock", n.path(), err)
		}
		c := reply.Conflict
		if c != nil && want.Flock { // a conversion ends the old lock first, as on Linux: two of them would wait for each other
			l.giveUp(n, want)
		}
		switch {
		case reply.Revoked:
			l.revoked(lease)
			continue
		case c == nil && !reply.Starting:
			l.fences.await(ctx, reply.Fence, stream, &l.m.trust)
			n.cooperate()
			if err := n.catchUp(ctx); err != nil {
				l.giveUp(n, want)
				return l.m.failed("lock", n.path(), err)
			}
			return 0
		case c == nil:
			l.tellAgain() // the leader may be waiting for this mount
		case !wait:
			patience := closingWait(*c, want)
			if waited || patience == 0 {
				return syscall.EAGAIN
			}
			_, _ = l.ask(ctx, n, client.LockRequest{Lock: want, Test: true, Wait: patience}) // the next try has the answer
			waited = true
			continue
		}
		waiting, blocks := interruptible(cancel), c != nil && !want.Flock && !awaitsOFDLock(in.Pid)
		switch reply, err := l.ask(waiting, n, client.LockRequest{Lock: want, Test: true, Wait: lockWait, Blocks: blocks}); {
		case waiting.Err() != nil:
			return syscall.EINTR
		case err != nil:
			return l.m.failed("lock", n.path(), err)
		case reply.Deadlock:
			return syscall.EDEADLK
		}
	}
}

// takeNow gives a program a lock if nobody else has it, and notes that.
func (l *fileLocks) takeNow(ctx context.Context, n node, in *gofuse.LkIn, want filelock.Lock) (reply client.LockReply, err error) {
	l.calls.RLock()
	defer l.calls.RUnlock()
	l.mu.Lock()
	room := l.mu.room()
	l.mu.Unlock()
	switch {
	case l.lost(n.id, in.Fh):
		return reply, syscall.EIO
	case !room:
		return reply, syscall.ENOLCK
	}
	l.told.Store(true)
	reply, err = l.ask(ctx, n, client.LockRequest{Lock: want, Continues: l.leased.Load()})
	if err != nil || reply.Conflict != nil || reply.Starting || reply.Revoked {
		return reply, err
	}
	l.leased.Store(true)
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.mu.files[n.id]
	if f == nil {
		f = &lockedFile{file: reply.File, handles: make(map[uint64]uint64)}
	}
	if !want.Flock {
		f.handles[want.Program] = in.Fh
	}
	if want.Exclusive {
		l.noteHolder(f, want, in.Pid)
	}
	l.mu.set(n.id, f, filelock.With(f.locks, want))
	return reply, nil
}

// ask asks the masters for a lock.
func (l *fileLocks) ask(ctx context.Context, n node, r client.LockRequest) (client.LockReply, error) {
	r.Path, r.File = l.place(n)
	r.Number = n.number()
	return l.masters.Lock(l.underLease(ctx), r)
}

func (l *fileLocks) underLease(ctx context.Context) context.Context {
	return client.UnderLocks(ctx, l.lease.Load())
}

// place is what the masters know a file by: what they called it when it was locked before, or its path.
func (l *fileLocks) place(n node) (at string, file client.LockedFile) {
	l.mu.Lock()
	defer l.mu.Unlock()
	at = n.path()
	if f := l.mu.files[n.id]; f != nil {
		file = f.file
	}
	return cmp.Or(at, l.m.opts.Root), file
}

// giveUp gives up what a program has in a range, in any case. It returns the error of [fileLocks.share].
func (l *fileLocks) giveUp(n node, lock filelock.Lock) syscall.Errno {
	unshared := l.share(n, lock)
	l.calls.RLock()
	defer l.calls.RUnlock()
	at, _ := l.place(n)
	l.mu.Lock()
	f := l.mu.files[n.id]
	if f == nil || !slices.ContainsFunc(f.locks, func(o filelock.Lock) bool { return o.Owner == lock.Owner }) {
		l.mu.Unlock()
		return unshared
	}
	l.mu.set(n.id, f, filelock.Without(f.locks, lock.Owner, lock.First, lock.Last))
	l.mu.Unlock()
	if err := l.masters.Unlock(l.underLease(l.m.serving), at, f.file, lock); err != nil {
		l.m.log.Debug("cannot give up a lock yet", "path", at, "err", err)
		l.tellAgain()
	}
	return unshared
}

// tellAgain has the masters told of all locks soon.
func (l *fileLocks) tellAgain() {
	select {
	case l.resync <- struct{}{}:
	default:
	}
}

// closed gives up what ends with an open file, or, if flushed is set, with a program's close of a file that others may have open.
func (l *fileLocks) closed(id, handle, program uint64, flushed bool) {
	if l == nil {
		return
	}
	var owners []filelock.Owner
	unused := !flushed && l.everLost.Load() && !(node{l.m, id}).isOpen()
	l.mu.Lock()
	if unused {
		l.mu.setLoss(id, nil)
	}
	if f := l.mu.files[id]; f != nil {
		for _, o := range f.locks {
			ends := flushed && !o.Flock && o.Program == program
			if !flushed {
				ends = o.Flock && o.Program == handle || !o.Flock && f.handles[o.Program] == handle
			}
			if ends {
				owners = append(owners, o.Owner)
			}
		}
	}
	l.mu.Unlock()
	for _, owner := range owners {
		l.giveUp(node{l.m, id}, filelock.Lock{Owner: owner, Last: ^uint64(0)})
	}
}

// keep tells the masters of all locks, again and again, until the mount ends.
func (l *fileLocks) keep(ctx context.Context) {
	tick := time.NewTicker(client.KeepLocksEvery)
	defer tick.Stop()
	if l.m.handles.process > 1 { // an earlier process may have died before it had said all
		l.told.Store(true)
		l.tellAgain()
	}
	for ctx.Err() == nil {
		select {
		case <-tick.C:
		case <-l.resync:
		case <-ctx.Done():
		}
		l.tell(ctx)
	}
}

// tell tells the masters of all locks, if there are any or they may know some.
func (l *fileLocks) tell(ctx context.Context) {
	l.calls.Lock()
	defer l.calls.Unlock()
	l.mu.Lock()
	all := l.mu.all()
	l.mu.Unlock()
	if ctx.Err() != nil {
		all = nil // the mount has ended
	}
	if len(all) == 0 && !l.told.Load() {
		return
	}
	calling, stop := context.WithTimeout(context.WithoutCancel(ctx), client.KeepLocksEvery)
	defer stop()
	revoked, err := l.masters.KeepLocks(l.underLease(calling), l.mu.session, all)
	if revoked && l.leased.Load() {
		l.lose()
	}
	l.told.Store(err != nil || len(all) > 0 || len(l.leasedDrafts()) > 0)
}

// revoked is called when the leader says that a lease is lost.
func (l *fileLocks) revoked(lease uint64) {
	l.calls.Lock()
	defer l.calls.Unlock()
	if l.lease.Load() == lease {
		l.lose()
	}
}

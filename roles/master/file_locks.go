package master

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"time"

	"goosefs/filelock"
	"goosefs/metastore"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
)

const (
	lockLease = 10 * time.Second // mounts tell of their locks several times as often, see client.KeepLocksEvery
	lockWait  = time.Second      // at most, in one call
	// firstTerm is that of a cluster's first leader: nobody gave locks before it.
	firstTerm = 2
)

// fileLocks are the locks that programs have while one master leads.
type fileLocks struct {
	mu        sync.Mutex
	startedAt time.Time // before that others may have locks that this leader has not heard of
	files     map[string][]filelock.Lock
	sessions  map[uint64]time.Time // until when they are believed to live
	last      map[string]uint64    // session that had a lock of a file last
	changed   chan struct{}        // closed when somebody gives up a lock
	fences    uint64
}

// locksWait is how long a new leader grants no lock, so that mounts can report those of earlier leaders.
func locksWait(term uint64, noMounts bool) time.Duration {
	if term <= firstTerm || noMounts {
		return 0
	}
	return lockLease
}

func newFileLocks(term uint64, startedAt time.Time) *fileLocks {
	l := &fileLocks{files: make(map[string][]filelock.Lock), sessions: make(map[uint64]time.Time), last: make(map[string]uint64), changed: make(chan struct{})}
	l.startedAt, l.fences = startedAt, term<<32
	return l
}

// setLocked gives a file other locks.
func (l *fileLocks) setLocked(file string, locks []filelock.Lock) {
	if len(locks) == 0 {
		delete(l.files, file)
		return
	}
	l.files[file] = locks
}

// wakeLocked has those try again who wait.
func (l *fileLocks) wakeLocked() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// dropLocked takes away what the sessions have for which lost is true.
func (l *fileLocks) dropLocked(lost func(session uint64) bool) {
	for file, locks := range l.files {
		l.setLocked(file, slices.DeleteFunc(slices.Clone(locks), func(o filelock.Lock) bool { return lost(o.Session) }))
	}
	l.wakeLocked()
}

// expireLocked ends sessions that fell silent.
func (l *fileLocks) expireLocked(now time.Time) {
	expired := make(map[uint64]bool)
	for session, until := range l.sessions {
		if now.After(until) {
			expired[session] = true
			delete(l.sessions, session)
		}
	}
	if len(expired) > 0 {
		l.dropLocked(func(session uint64) bool { return expired[session] })
	}
}

// lockAnswer is what becomes of somebody who wants a lock.
type lockAnswer struct {
	conflict *filelock.Lock
	starting bool   // it is not known yet who has which
	fence    uint64 // number of one, if another session may have changed something under a lock of the file
	changed  <-chan struct{}
}

// take gives somebody a lock, unless it is only tested or another one has it. aliases are what others may call the file.
func (l *fileLocks) take(file string, want filelock.Lock, test bool, now time.Time, aliases ...string) lockAnswer {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expireLocked(now)
	answer := lockAnswer{changed: l.changed}
	for _, name := range append(aliases, file) {
		if conflict, is := filelock.Conflict(l.files[name], want); is {
			answer.conflict = &conflict
			return answer
		}
	}
	if answer.starting = now.Before(l.startedAt); answer.starting || test {
		return answer
	}
	if had, known := l.last[file]; !known || had != want.Session {
		l.fences++
		answer.fence = l.fences
	}
	const most = 1 << 16 // of which it is known; of others a fence is raised
	if len(l.last) >= most {
		clear(l.last)
	}
	l.last[file] = want.Session
	l.files[file] = filelock.With(l.files[file], want)
	l.sessions[want.Session] = now.Add(lockLease)
	return answer
}

func (l *fileLocks) giveUp(file string, lock filelock.Lock) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.setLocked(file, filelock.Without(l.files[file], lock.Owner, lock.First, lock.Last))
	l.wakeLocked()
}

// keep takes a session's word for the locks that it has, and gives those that it has lost.
func (l *fileLocks) keep(session uint64, locks map[string][]filelock.Lock, now time.Time) (lost map[string][]filelock.Lock) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expireLocked(now)
	delete(l.sessions, session)
	l.dropLocked(func(other uint64) bool { return other == session })
	lost = make(map[string][]filelock.Lock)
	for file, list := range locks {
		for _, lock := range list {
			if _, conflict := filelock.Conflict(l.files[file], lock); conflict {
				lost[file] = append(lost[file], lock)
				continue
			}
			l.files[file] = filelock.With(l.files[file], lock)
			l.sessions[session] = now.Add(lockLease)
		}
	}
	return lost
}

// locksService keeps locks of files.
type locksService struct {
	clusterpb.UnimplementedLocksServer
	*Master
}

// SetLock takes a lock, tests whether that is possible, or gives one up.
func (s *locksService) SetLock(ctx context.Context, req *clusterpb.SetLockRequest) (*clusterpb.SetLockReply, error) {
	t, err := s.leads()
	if err != nil {
		return nil, err
	}
	want, file := wire.LockOf(req.GetLock()), string(req.GetLock().GetFile())
	if req.GetAction() == clusterpb.SetLockRequest_GIVE_UP {
		t.locks.giveUp(file, want)
		return &clusterpb.SetLockReply{}, nil
	}
	until := time.Now().Add(min(time.Duration(req.GetWaitMs())*time.Millisecond, lockWait))
	for {
		if err := s.linearize(ctx); err != nil { // another master may lead by now
			return nil, err
		}
		names, err := s.lockedFile(req.GetPath(), req.GetNumber())
		if err != nil {
			return nil, err
		}
		file = cmp.Or(file, names[0])
		now := time.Now()
		answer := t.locks.take(file, want, req.GetAction() == clusterpb.SetLockRequest_TEST, now, names...)
		if (answer.conflict != nil || answer.starting) && now.Before(until) {
			wait, stop := context.WithDeadline(ctx, until)
			select {
			case <-answer.changed:
			case <-wait.Done():
			}
			stop()
			continue
		}
		reply := &clusterpb.SetLockReply{File: []byte(file), Starting: answer.starting}
		if answer.conflict != nil {
			reply.Conflict = wire.LockMessage(file, *answer.conflict)
		}
		if answer.fence != 0 {
			reply.Fence = fmt.Sprintf("\x00fence/%x", answer.fence)
			s.invalidations.publish([]string{reply.Fence})
			t.keeper.Table.Fence(want.Session, reply.Fence)
		}
		return reply, nil
	}
}

// lockedFile is what a file is called here, best name first: by its number, or by path and time of creation while a new version gets
// another number. Locks that were taken before an upgrade have the second name.
func (m *Master) lockedFile(path string, number int64) (names []string, err error) {
	f, err := m.store.File(number)
	if err != nil && (number == 0 || m.store.Format() < metastore.FilesFormat) {
		r, err := m.store.Resolve(path)
		if err != nil {
			return nil, err
		}
		if f.Path = r.Path; r.Inode != nil {
			f.Inode = *r.Inode
		}
	}
	h := sha256.New()
	h.Write([]byte(f.Path))
	if f.ID != 0 {
		binary.Write(h, binary.BigEndian, f.CreateTime)
	}
	byPath, byNumber := string(h.Sum(nil)[:16]), string(binary.BigEndian.AppendUint64([]byte("number: "), uint64(cmp.Or(f.FileNumber(), number))))
	switch {
	case f.ID == 0 && number == 0:
		return []string{byPath}, nil
	case m.store.Format() < metastore.FilesFormat && !m.knowFormat(metastore.FilesFormat): // otherwise the first write raises it
		return []string{byPath, byNumber}, nil
	case f.ID == 0:
		return []string{byNumber}, nil
	}
	return []string{byNumber, byPath}, nil
}

// KeepLocks hears which locks the programs of a mount have.
func (s *locksService) KeepLocks(ctx context.Context, req *clusterpb.KeepLocksRequest) (*clusterpb.KeepLocksReply, error) {
	t, err := s.leads()
	if err == nil {
		err = s.linearize(ctx)
	}
	if err != nil {
		return nil, err
	}
	locks := make(map[string][]filelock.Lock)
	for _, l := range req.GetLocks() {
		lock := wire.LockOf(l)
		lock.Session = req.GetSession()
		locks[string(l.GetFile())] = append(locks[string(l.GetFile())], lock)
	}
	reply := &clusterpb.KeepLocksReply{}
	for file, lost := range t.locks.keep(req.GetSession(), locks, time.Now()) {
		for _, l := range lost {
			reply.Lost = append(reply.Lost, wire.LockMessage(file, l))
		}
	}
	return reply, nil
}

package master

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	"goosefs/internal/filelock"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/master/core"
	"goosefs/roles/master/sessions"
)

// locksService keeps locks of files.
type locksService struct {
	clusterpb.UnimplementedLocksServer
	core *core.Core
}

// SetLock takes a lock, tests whether that is possible, or gives one up.
func (s *locksService) SetLock(ctx context.Context, req *clusterpb.SetLockRequest) (*clusterpb.SetLockReply, error) {
	t, err := s.core.Leads()
	if err != nil {
		return nil, err
	}
	want, file := wire.LockOf(req.GetLock()), string(req.GetLock().GetFile())
	mount := want.Session
	want.Session = leaseOf(ctx, mount)
	if req.GetAction() == clusterpb.SetLockRequest_GIVE_UP {
		t.Locks.GiveUp(file, want)
		return &clusterpb.SetLockReply{}, nil
	}
	r := sessions.LockRequest{File: file, Lock: want, Test: req.GetAction() == clusterpb.SetLockRequest_TEST, Continues: req.GetContinues()}
	if err := s.core.Confirm(ctx); err != nil { // another master may lead by now
		return nil, err
	}
	name, err := lockedFile(s.core, req.GetPath(), req.GetNumber())
	if err != nil {
		return nil, err
	}
	r.File = cmp.Or(r.File, name)
	if req.GetBlocks() {
		end, deadlock := t.Locks.BeginWait(ctx, r, time.Now())
		if deadlock {
			return &clusterpb.SetLockReply{Deadlock: true}, nil
		}
		defer end()
	}
	wait, stop := context.WithTimeout(ctx, min(time.Duration(req.GetWaitMs())*time.Millisecond, sessions.MaxLockWait))
	defer stop()
	answer := t.Locks.Take(r, time.Now())
	for (answer.Conflict != nil || answer.Starting) && wait.Err() == nil {
		select {
		case <-answer.Changed:
		case <-wait.Done():
		}
		if err := s.core.Confirm(ctx); err != nil {
			return nil, err
		}
		answer = t.Locks.Take(r, time.Now())
	}
	if err := s.record(t); err != nil {
		return nil, err
	}
	reply := &clusterpb.SetLockReply{File: []byte(r.File), Starting: answer.Starting, Revoked: answer.Revoked}
	if answer.Conflict != nil {
		reply.Conflict = wire.LockMessage(r.File, *answer.Conflict)
		if reply.Conflict.Session == want.Session {
			reply.Conflict.Session = mount
		}
	}
	if answer.Fence != 0 {
		reply.Fence = fmt.Sprintf("\x00fence/%x", answer.Fence)
		t.Keeper.Table.Fence(mount, reply.Fence)
	}
	return reply, nil
}

// leaseOf returns the session under which the table has the locks of a mount. A mount that has lost its lease names another one.
func leaseOf(ctx context.Context, mount uint64) uint64 { return cmp.Or(wire.LockLeaseOf(ctx), mount) }

// record puts the leases into the journal, unless the leadership ends.
func (s *locksService) record(t *core.Term) error {
	err := t.Locks.Record(t.Ctx)
	if t.Ctx.Err() != nil {
		return s.core.NotLeader()
	}
	return err
}

// lockedFile returns the key of a file's locks: its number, or a hash of the path if the caller names no number and no file is there.
func lockedFile(co *core.Core, path string, number int64) (string, error) {
	if number == 0 {
		r, err := co.Store.Resolve(path)
		if err != nil {
			return "", err
		}
		if r.Inode == nil {
			sum := sha256.Sum256([]byte(r.Path))
			return string(sum[:16]), nil
		}
		number = r.Inode.FileNumber()
	} else if f, err := co.Store.File(number); err == nil {
		number = f.FileNumber()
	}
	return string(binary.BigEndian.AppendUint64([]byte("number: "), uint64(number))), nil
}

// KeepLocks hears which locks the programs of a mount have.
func (s *locksService) KeepLocks(ctx context.Context, req *clusterpb.KeepLocksRequest) (*clusterpb.KeepLocksReply, error) {
	t, err := s.core.Leads()
	if err == nil {
		err = s.core.Confirm(ctx)
	}
	if err != nil {
		return nil, err
	}
	session, locks := leaseOf(ctx, req.GetSession()), make(map[string][]filelock.Lock)
	for _, l := range req.GetLocks() {
		lock := wire.LockOf(l)
		lock.Session = session
		locks[string(l.GetFile())] = append(locks[string(l.GetFile())], lock)
	}
	if !t.Locks.Keep(session, locks, time.Now()) {
		return &clusterpb.KeepLocksReply{Revoked: true, Lost: req.GetLocks()}, nil
	}
	return &clusterpb.KeepLocksReply{}, s.record(t)
}

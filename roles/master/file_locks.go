package master

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	"goosefs/filelock"
	"goosefs/roles/master/internal/core"
	"goosefs/roles/master/internal/locks"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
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
	if req.GetAction() == clusterpb.SetLockRequest_GIVE_UP {
		t.Locks.GiveUp(file, want)
		return &clusterpb.SetLockReply{}, nil
	}
	until := time.Now().Add(min(time.Duration(req.GetWaitMs())*time.Millisecond, locks.MaxWait))
	for {
		if err := s.core.Confirm(ctx); err != nil { // another master may lead by now
			return nil, err
		}
		name, err := lockedFile(s.core, req.GetPath(), req.GetNumber())
		if err != nil {
			return nil, err
		}
		file = cmp.Or(file, name)
		now := time.Now()
		answer := t.Locks.Take(file, want, req.GetAction() == clusterpb.SetLockRequest_TEST, now)
		if (answer.Conflict != nil || answer.Starting) && now.Before(until) {
			wait, stop := context.WithDeadline(ctx, until)
			select {
			case <-answer.Changed:
			case <-wait.Done():
			}
			stop()
			continue
		}
		reply := &clusterpb.SetLockReply{File: []byte(file), Starting: answer.Starting}
		if answer.Conflict != nil {
			reply.Conflict = wire.LockMessage(file, *answer.Conflict)
		}
		if answer.Fence != 0 {
			reply.Fence = fmt.Sprintf("\x00fence/%x", answer.Fence)
			t.Keeper.Table.Fence(want.Session, reply.Fence)
		}
		return reply, nil
	}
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
	locks := make(map[string][]filelock.Lock)
	for _, l := range req.GetLocks() {
		lock := wire.LockOf(l)
		lock.Session = req.GetSession()
		locks[string(l.GetFile())] = append(locks[string(l.GetFile())], lock)
	}
	reply := &clusterpb.KeepLocksReply{}
	for file, lost := range t.Locks.Keep(req.GetSession(), locks, time.Now()) {
		for _, l := range lost {
			reply.Lost = append(reply.Lost, wire.LockMessage(file, l))
		}
	}
	return reply, nil
}

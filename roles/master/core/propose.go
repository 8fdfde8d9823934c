package core

import (
	"context"
	"errors"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/roles/master/sessions"
	"goosefs/roles/master/writeback"
)

// command is a command of the metastore.
type command = writeback.Command

// Propose makes a command happen on all masters, has workers drop what it removed, and tells mounts that the paths and
// the listings that they are in are not what they were.
func (co *Core) Propose(ctx context.Context, c command, paths ...string) (*metastore.Result, error) {
	if err := co.CheckDiskSpace(); err != nil && !co.logsOnFullDisk(c) {
		return nil, err
	}
	return co.ProposeReserved(ctx, c, paths...)
}

// ProposeReserved is propose for a command that tells of a change in an under file system, which has happened: a disk that is
// full by now has space in reserve for it.
func (co *Core) ProposeReserved(ctx context.Context, c command, paths ...string) (*metastore.Result, error) {
	c, err := co.sealed(c)
	if err != nil {
		return nil, err
	}
	t := co.CurrentTerm()
	settled, done := t.beginSettling(co.Store, c)
	defer done()
	commit := ctx
	if t != nil && awaited(c) && ctx.Err() == nil {
		commit = context.WithoutCancel(ctx) // mounts must be notified even if the caller gives up. The wait ends with the term
	}
	pushed := t.beginChange()
	defer pushed()
	v, err := co.Raft.ProposeReserved(commit, c.Encode())
	if err != nil {
		return nil, co.Redirect(err)
	}
	if wait := co.obstacle(v); wait != nil {
		pushed()
		if err := wait(ctx); err != nil {
			return nil, err
		}
		return co.ProposeReserved(ctx, c, paths...)
	}
	if err, failed := v.(error); failed {
		return nil, err
	}
	result := v.(*metastore.Result)
	if result.Held != 0 {
		return result, nil // nothing has changed yet
	}
	change := changeOf(ctx, co.Store, c, result, paths, settled)
	pending := t.notifyMounts(change)
	pushed()
	co.useChanged(settled)
	if awaited(c) {
		co.useChanged(change.Paths)
	}
	if awaited(c) && !isUnderGrant(ctx) {
		t.awaitMounts(ctx, pending)
	}
	co.Workers.FreeOnHolders(result.Removed) // only now: mounts have moved on to the new versions
	if len(result.Surviving) > 0 {
		co.Settings.repinFiles(result.Surviving)
	}
	if result.Unreaped {
		if t, err := co.Leads(); err == nil {
			t.wakeReaper()
		}
	}
	return result, nil
}

// obstacle returns the wait after which a command that was turned away can be proposed again. It is nil for any other answer of the store.
func (co *Core) obstacle(answer any) func(context.Context) error {
	switch answer := answer.(type) {
	case *metastore.HeldError:
		return func(ctx context.Context) error {
			return co.WithLog(func(l *writeback.Log) error { return l.AwaitHeld(ctx, answer) })
		}
	case *metastore.GrantedError:
		return func(ctx context.Context) error { return co.Recall(ctx, answer.Grants, sessions.Contending) }
	}
	return nil
}

// Redirect words an error of the log for clients: what another master can do better is UNAVAILABLE, with a hint.
func (co *Core) Redirect(err error) error {
	for _, elsewhere := range []error{raftlog.ErrNotLeader, raftlog.ErrUnknown, raftlog.ErrClosed, raftlog.ErrBusy} {
		if errors.Is(err, elsewhere) {
			return co.NotLeader()
		}
	}
	return err
}

// LeaderAddress is where clients find the leader, as far as this master knows.
func (co *Core) LeaderAddress() string { return co.Quorum.LeaderAddress() }

// HeaderWith is the header of a command that makes nothing which somebody would own, with the caller's operation id, if any.
// [Core.HeaderOf] is for the others.
func (co *Core) HeaderWith(o *pb.FileSystemMasterCommonPOptions) metastore.Header {
	h := metastore.Header{Time: co.Now().UnixMilli(), User: co.Options.User, Group: co.Options.User}
	if id := o.GetOperationId(); id != nil {
		putInt64(h.OpID[:8], id.GetMostSignificantBits())
		putInt64(h.OpID[8:], id.GetLeastSignificantBits())
	}
	return h
}

// HeaderOf is the header of a command for the caller with the context ctx, who owns what it makes, with his own group.
func (co *Core) HeaderOf(ctx context.Context, o *pb.FileSystemMasterCommonPOptions) metastore.Header {
	h := co.HeaderWith(o)
	if id, ok := auth.Of(ctx); ok {
		h.User, h.Group = id.User, id.User
		if groups := co.Options.Auth.Groups.Of(id.User); len(groups) > 0 {
			h.Group = groups[0]
		}
	}
	return h
}

// Header is the header of a command that the master makes by itself.
func (co *Core) Header() metastore.Header { return co.HeaderWith(nil) }

// NotLeader is the error that sends a caller to the leader.
func (co *Core) NotLeader() error { return wire.NotLeader(co.LeaderAddress()) }

// retryCache says which operations were applied lately. The metastore gives a command that is repeated its first result; this is for
// what is done before a command is proposed, and may not be done again. Every master knows what it applied, so one that begins to
// lead does.
type retryCache struct {
	store interface {
		Operation(metastore.OpID) (ms int64, found bool)
	}
}

// retryWindow is a little less than the metastore does: an operation that is known here is known there.
const retryWindow = metastore.OpWindow - time.Minute

// applied says whether the operation was applied: then its command, proposed again, does nothing but answer.
func (o *retryCache) applied(id metastore.OpID, now time.Time) bool {
	if id == (metastore.OpID{}) {
		return false
	}
	ms, found := o.store.Operation(id)
	return found && now.UnixMilli()-ms <= retryWindow.Milliseconds()
}

// Applied reports whether an operation is repeated, so that its command gets the first answer.
func (co *Core) Applied(id metastore.OpID) bool { return co.retryCache.applied(id, co.Now()) }

// CheckDiskSpace refuses what would have to be written to a full disk. Whoever changes an under file system first asks before
// that. If only this master's disk is full, another one is about to lead, and the client tries again.
func (co *Core) CheckDiskSpace() error {
	full := co.Store.Full() || co.Raft.Full()
	switch {
	case co.Quorum.DisksFull(), full && len(co.Raft.Members()) < 3:
		return raftlog.ErrFull
	case full:
		return wire.NotLeader("")
	}
	return nil
}

// logsOnFullDisk reports whether a command may use the journal's spare, and takes that: it only records what an under file system
// has, and reads need it.
func (co *Core) logsOnFullDisk(c command) bool {
	switch c := c.(type) {
	case metastore.LoadEntries:
	case metastore.SetAttribute:
		if !c.FromSource {
			return false
		}
	default:
		return false
	}
	return co.Raft.TakeSpare(len(c.Encode()))
}

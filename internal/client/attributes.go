package client

import (
	"context"
	"time"

	"goosefs/internal/filelock"
	"goosefs/internal/rights"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
)

// Attributes are those that [FS.SetAttributes] changes; nil leaves one as it is.
type Attributes struct {
	Mode         *uint32
	Owner, Group *string
	Recursive    bool // all that is below the path, too

	Modified, Accessed *time.Time

	Quiet bool // the [Session] need not hear of it, if there is only one
}

// SetAttributes changes owner, group, permission bits and times of path. The under file system gets the bits and the time of
// modification.
func (f *FS) SetAttributes(ctx context.Context, path string, a Attributes) error {
	_, err := f.ChangeAttributes(ctx, path, a)
	return err
}

// ChangeAttributes is SetAttributes that, with a.Quiet, returns what the path is afterwards. The Info is zero if the masters do not say.
func (f *FS) ChangeAttributes(ctx context.Context, path string, a Attributes) (Info, error) {
	o := &pb.SetAttributePOptions{Owner: a.Owner, Group: a.Group, Recursive: &a.Recursive, CommonOptions: newOperation()}
	if a.Mode != nil {
		o.Mode = modeOf(*a.Mode)
	}
	o.LastModificationTimeMs, o.LastAccessTimeMs = unixMilli(a.Modified), unixMilli(a.Accessed)
	o.ModificationNanos, o.AccessNanos = nanosIfAny(a.Modified), nanosIfAny(a.Accessed)
	req := &pb.SetAttributePRequest{Path: &path, Options: o}
	ctx = f.changing(ctx)
	if a.Quiet {
		ctx = f.quietly(ctx)
	}
	reply, err := f.files("setattribute", path).SetAttribute(ctx, req)
	if reply.GetFileInfo() == nil {
		return Info{}, err
	}
	return infoOf(reply.GetFileInfo()), nil
}

func unixMilli(t *time.Time) *int64 {
	if t == nil {
		return nil
	}
	return new(t.UnixMilli())
}

func nanosIfAny(t *time.Time) *int32 {
	if t == nil || nanos(*t) == 0 {
		return nil
	}
	return new(nanos(*t))
}

// Chmod changes the permission bits of path as the masters have them. The under file system keeps its own.
func (f *FS) Chmod(ctx context.Context, path string, mode uint32) error {
	req := &pb.SetAttributePRequest{Path: &path, Options: &pb.SetAttributePOptions{Mode: modeOf(mode), CommonOptions: newOperation()}}
	ctx = f.changing(ctx)
	return change(ctx, f.files("chmod", path).SetAttribute, req)
}

// SetXattr gives path extended attributes, which [Info] has then, and takes others away. The masters have some of their own, which
// cannot be set: EPERM.
func (f *FS) SetXattr(ctx context.Context, path string, set map[string][]byte, remove ...string) error {
	req := &pb.SetAttributePRequest{Path: &path, Options: &pb.SetAttributePOptions{SetXattr: set, RemoveXattr: remove, CommonOptions: newOperation()}}
	return change(ctx, f.files("setxattr", path).SetAttribute, req)
}

// ACLEntry is an entry of an access control list.
type ACLEntry struct {
	Kind    ACLKind
	Name    string // of a named user or group
	Rights  uint32 // rwx, as three bits of a mode
	Default bool   // about what is made in the directory, not about the directory
}

// Rights is who may use the file.
func (i Info) Rights() rights.File {
	f := rights.File{Dir: i.Dir, Mode: i.Mode, Group: i.Group}
	for _, e := range i.ACL {
		if e.Kind == ACLNamedUser || e.Kind == ACLOwningGroup || e.Kind == ACLNamedGroup {
			f.ACL = append(f.ACL, rights.Entry{Kind: rights.Kind(e.Kind), Name: e.Name, Rights: e.Rights})
		}
	}
	return f
}

// ACLKind says whom an entry is about.
type ACLKind = pb.PAclEntryType

// The kinds of entries, in the order of a list.
const (
	ACLOwner       = pb.PAclEntryType_Owner
	ACLNamedUser   = pb.PAclEntryType_NamedUser
	ACLOwningGroup = pb.PAclEntryType_OwningGroup
	ACLNamedGroup  = pb.PAclEntryType_NamedGroup
	ACLMask        = pb.PAclEntryType_Mask // the most that named users, and groups, can have
	ACLOther       = pb.PAclEntryType_Other
)

// ACLAction is what is done to an access control list.
type ACLAction = pb.SetAclAction

// The actions.
const (
	ACLReplace       = pb.SetAclAction_REPLACE        // the entries are the list
	ACLModify        = pb.SetAclAction_MODIFY         // the entries come, or take the places of those about the same
	ACLRemove        = pb.SetAclAction_REMOVE         // the entries go, whatever their rights
	ACLRemoveAll     = pb.SetAclAction_REMOVE_ALL     // all go that a mode cannot say, and the default list
	ACLRemoveDefault = pb.SetAclAction_REMOVE_DEFAULT // the default list goes
)

// SetACL changes the access control list of path, and, if it says so, of all below it. Entries are for all actions but
// the last two. Where nobody gives a mask it is what all named ones and the group have together.
func (f *FS) SetACL(ctx context.Context, path string, action ACLAction, entries []ACLEntry, recursive bool) error {
	req := &pb.SetAclPRequest{Path: &path, Action: &action, Options: &pb.SetAclPOptions{Recursive: &recursive, CommonOptions: newOperation()}}
	for _, e := range entries {
		req.Entries = append(req.Entries, wireACL(e))
	}
	return change(ctx, f.files("setacl", path).SetAcl, req)
}

func wireACL(e ACLEntry) *pb.PAclEntry {
	entry := &pb.PAclEntry{Type: &e.Kind, Subject: &e.Name, IsDefault: &e.Default}
	for _, action := range []pb.PAclAction{pb.PAclAction_Read, pb.PAclAction_Write, pb.PAclAction_Execute} {
		if e.Rights&rightOf(action) != 0 {
			entry.Actions = append(entry.Actions, action)
		}
	}
	return entry
}

// rightOf is the bit of an action; 0 for one that there is not.
func rightOf(action pb.PAclAction) uint32 {
	return 4 >> uint32(action) // Read, Write and Execute are 0, 1 and 2
}

// beyondMode is nil for a list that says no more than a mode does.
func beyondMode(list []ACLEntry) []ACLEntry {
	if len(list) <= 3 { // owner, group and others are always there
		return nil
	}
	return list
}

func aclOf(acl *pb.PAcl) (list []ACLEntry) {
	for _, entry := range acl.GetEntries() {
		e := ACLEntry{Kind: entry.GetType(), Name: entry.GetSubject(), Default: entry.GetIsDefault()}
		for _, action := range entry.GetActions() {
			e.Rights |= rightOf(action)
		}
		list = append(list, e)
	}
	return list
}

// IsChecksumXattr reports whether a name in [Info.Xattr] belongs to the checksum that the file's writer sent.
func IsChecksumXattr(name string) bool {
	return name == wire.ChecksumTypeXattr || name == wire.ChecksumValueXattr
}

// KeepLocksEvery is how often a session tells of its locks. It may fail to do so for 10 s.
const KeepLocksEvery = 2500 * time.Millisecond

// LockedFile is what the masters call a file when they speak of its locks, whatever its name and version are.
type LockedFile string

// LockRequest is a lock that a program wants.
type LockRequest struct {
	filelock.Lock
	Path   string
	Number int64      // of the file, wherever that is; 0: not known
	File   LockedFile // empty: not known

	Test      bool          // nothing is taken
	Wait      time.Duration // for others; a second at most
	Blocks    bool          // the wait counts in the search for deadlocks
	Continues bool          // a lock has been granted under the lease before
}

// LockReply is what becomes of a [LockRequest].
type LockReply struct {
	File     LockedFile
	Conflict *filelock.Lock // somebody has this one
	Starting bool           // the masters do not know yet who has which lock: ask again
	Revoked  bool           // the lease is lost, and gets no more locks
	Deadlock bool           // the wait would never end
	// Fence: what others changed before the lock was taken is known when the [Session] has told of this path; empty: it is known.
	Fence string
}

// Lock takes a lock for a program, or tests whether it could.
func (f *FS) Lock(ctx context.Context, l LockRequest) (LockReply, error) {
	req := &clusterpb.SetLockRequest{
		Action: clusterpb.SetLockRequest_TAKE, Path: l.Path, Number: l.Number, Lock: wire.LockMessage(l.File, l.Lock), WaitMs: l.Wait.Milliseconds(),
		Blocks: l.Blocks, Continues: l.Continues,
	}
	if l.Test {
		req.Action = clusterpb.SetLockRequest_TEST
	}
	r, err := clusterpb.NewLocksClient(f.toLeader("lock", l.Path)).SetLock(ctx, req)
	if err != nil {
		return LockReply{}, err
	}
	reply := LockReply{File: LockedFile(r.GetFile()), Starting: r.GetStarting(), Revoked: r.GetRevoked(), Deadlock: r.GetDeadlock(), Fence: r.GetFence()}
	if r.GetConflict() != nil {
		reply.Conflict = new(wire.LockOf(r.GetConflict()))
	}
	return reply, nil
}

// Unlock gives up what a program has locked in a range.
func (f *FS) Unlock(ctx context.Context, path string, file LockedFile, l filelock.Lock) error {
	req := &clusterpb.SetLockRequest{Action: clusterpb.SetLockRequest_GIVE_UP, Path: path, Lock: wire.LockMessage(file, l)}
	return change(ctx, clusterpb.NewLocksClient(f.toLeader("unlock", path)).SetLock, req)
}

// KeepLocks says that a session lives, and all locks that it has. It reports whether the leader has revoked the session's lease,
// which may happen after it was silent for too long.
func (f *FS) KeepLocks(ctx context.Context, session uint64, locks map[LockedFile][]filelock.Lock) (revoked bool, err error) {
	req := &clusterpb.KeepLocksRequest{Session: session}
	for file, list := range locks {
		for _, l := range list {
			req.Locks = append(req.Locks, wire.LockMessage(file, l))
		}
	}
	reply, err := clusterpb.NewLocksClient(f.toLeader("lock", "/")).KeepLocks(unordered(ctx), req)
	return reply.GetRevoked() || len(reply.GetLost()) > 0, err
}

// UnderLocks returns a context whose calls name a lease of locks. Their changes of files fail with ENOLCK if that is lost. Locks that are
// taken without it have a lease with the number of their session.
func UnderLocks(ctx context.Context, lease uint64) context.Context {
	return wire.WithLockLease(ctx, lease)
}

// Quota is how many bytes the files below a directory may have together, and how many they have. Bytes is 0 without a limit.
type Quota struct{ Bytes, Used int64 }

// Quota tells the quota that leaves the least room at a path: its own, or that of a directory above it.
func (f *FS) Quota(ctx context.Context, path string) (Quota, error) { return f.QuotaFor(ctx, path, 0) }

// QuotaFor is Quota for a caller that wants room for more bytes: if the answer says that they do not fit, it is up to date.
func (f *FS) QuotaFor(ctx context.Context, path string, more int64) (Quota, error) {
	reply, err := clusterpb.NewPathsClient(f.toLeader("quota", path)).GetQuota(ctx, &clusterpb.GetQuotaRequest{Path: path, More: more})
	return Quota{reply.GetBytes(), reply.GetUsed()}, err
}

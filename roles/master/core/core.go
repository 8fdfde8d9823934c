// Package core is what all services of a master share: it resolves paths, authorizes callers, proposes commands and reaches sources.
//
// propose.go has the path of a command through the journal, writeback.go that of a change which a source has to follow, and term.go the
// state of one leadership. notify_mounts.go tells mounts of changes, and takes trees back from them. create.go and remove.go have the
// operations that several services perform. [Settings] decides what holds at a path, and [WriteGuard] keeps a read-only master so.
//
// # Decisions
//
//   - Where is a small file when close returns? In the raft log of a majority of the masters. The mount sends up to 64 KiB with the call
//     that publishes the file, so one log entry makes the name and the bytes durable. The metastore keeps them until the file is persisted
//     (content.go, metastore/publish_file.go).
//   - How does a removed file stay readable? The leader asks the mounts that use its directory whether it is open. If so, the inode stays
//     without a name, and workers cache its bytes (remove.go, roles/master/sessions/keep.go).
//   - Where are credentials encrypted? On the leader, before the command enters the log. Applying it needs no key (mounts.go,
//     roles/master/sources/sealing.go).
package core

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"path"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/rights"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/history"
	"goosefs/internal/wire/paths"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/roles/master/access"
	"goosefs/roles/master/membership"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/sources"
	"goosefs/roles/master/workers"
	"goosefs/ufs"
	"goosefs/ufs/hidden"

	"golang.org/x/sync/semaphore"
)

// Options are the master's options of the same names.
type Options struct {
	Address string // of this master, for clients
	Sources sources.Options
	State   *hidden.Set // of the servers of this host
	Log     *slog.Logger

	NamesMax    int64
	NamesUnused time.Duration

	ReadOnly        bool
	SyncInterval    time.Duration
	SyncAtStart     bool
	FollowInterval  time.Duration
	ReadThroughRate int64
	BlockSize       int64
	ContentBytes    int64
	StripeSize      int64
	VirtualNodes    int
	WorkerTimeout   time.Duration
	SoleWorker      bool
	NewMountsOnly   bool
	AbandonedAfter  time.Duration
	TTLEvery        time.Duration
	CopiesEvery     time.Duration
	BacklogChanges  int64
	BacklogBytes    int64
	PersistEvery    time.Duration
	PersistTries    time.Duration
	Election        time.Duration
	Heartbeat       time.Duration
	CacheShares     []paths.Share
	Auth            auth.Options
	Supergroup      string
	User            string
}

// Core is the namespace as one master serves it. Its exported fields are set before the master serves clients, and do not change afterwards.
//
// A list of changes under a grant waits for no lock that a recalling change may hold. The lock of the leadership is never held during a call.
type Core struct {
	Options  Options
	Log      *slog.Logger
	Started  time.Time
	Now      func() time.Time
	Sources  *sources.Pool
	Keys     *sources.Keyring
	Workers  *workers.Registry
	Settings *Settings
	Guard    WriteGuard

	Permissions atomic.Bool // whether owners and modes count now

	// The master sets these while it joins its cluster.
	Quorum   *membership.Quorum
	Identity raftlog.Identity
	Raft     *raftlog.Log

	// [Core.Open] sets these.
	Store    *metastore.Store
	History  history.Name
	Metadata *metasync.Syncer
	Rights   *access.Checker

	Expiries *semaphore.Weighted // one for each file that is being removed because its time is over, of TTLRemovals
	InfosGot atomic.Int64        // descriptions of files that clients were sent

	ctx          context.Context // ends when the master stops
	spawn        func(func())
	leadership   leadership
	retryCache   retryCache
	reservations reservations
}

// New returns a Core that has no namespace yet. ctx ends when the master stops, which then waits for what spawn has started.
func New(ctx context.Context, o Options, spawn func(func())) *Core {
	co := &Core{
		Options: o, Log: o.Log, Started: time.Now(), Now: time.Now, Sources: sources.NewPool(o.Sources),
		Workers:  workers.New(o.WorkerTimeout, o.VirtualNodes, time.Now()),
		Expiries: semaphore.NewWeighted(TTLRemovals), ctx: ctx, spawn: spawn,
	}
	co.Workers.Sole, co.Guard.on = o.SoleWorker, o.ReadOnly
	co.Keys, co.Settings = co.Sources.Keys(), &Settings{core: co}
	return co
}

// Open gives the core its namespace. Identity must be set.
func (co *Core) Open(store *metastore.Store) {
	co.Store, co.retryCache.store, co.Guard.store = store, store, store
	co.History = history.Of(membership.ClusterName(co.Identity.ClusterID), co.Identity.Recovery.Epoch)
	co.Metadata, co.Rights = co.newSyncer(), co.newChecker()
}

// Go starts a goroutine that the master waits for when it stops.
func (co *Core) Go(run func()) { co.spawn(run) }

// ModeOf reads permission bits; 0 if there are none.
func ModeOf(m *pb.PMode) uint32 {
	if m == nil {
		return 0
	}
	bits := func(b pb.Bits) uint32 { return uint32(b-1) & 7 }
	return m.GetSpecialBits()&7<<9 | bits(m.GetOwnerBits())<<6 | bits(m.GetGroupBits())<<3 | bits(m.GetOtherBits())
}

// PermissionsOf is the inverse of modeOf.
func PermissionsOf(mode uint32) *pb.PMode {
	bits := func(shift int) *pb.Bits { return pb.Bits(mode>>shift&7 + 1).Enum() }
	m := &pb.PMode{OwnerBits: bits(6), GroupBits: bits(3), OtherBits: bits(0)}
	if special := mode >> 9 & 7; special != 0 {
		m.SpecialBits = &special
	}
	return m
}

func putInt64(b []byte, v int64) { binary.BigEndian.PutUint64(b, uint64(v)) }

// Persisted says whether a file's bytes can be had from its under file system.
func Persisted(n metastore.Inode) bool { return n.Persistence == metastore.Persisted && n.Completed }

// Nameable refuses to make what other file systems, or the wire, cannot name.
func Nameable(op, p string) error {
	one, err := metastore.CleanPath(op, p)
	if err != nil {
		return err
	}
	if _, err := ufs.CleanName(one); err != nil {
		why := "it has control characters, is not UTF-8, or has .. between backslashes"
		return &metastore.Error{Text: fmt.Sprintf("%q cannot be a path: %s", p, why), Err: metastore.PathError(op, p, syscall.EINVAL)}
	}
	if ufs.IsStaged(path.Base(one)) {
		return &metastore.Error{Text: fmt.Sprintf("%q cannot be a path: such names are reserved for files that are being written", p), Err: metastore.PathError(op, p, syscall.EINVAL)}
	}
	return nil
}

// WithOperation is a header with the caller's operation id.
func WithOperation(h metastore.Header, operation []byte) metastore.Header {
	copy(h.OpID[:], operation)
	return h
}

// ListPage is how many entries of a directory are read from the store at once.
const ListPage = 1000

// RightsOf is who may use an inode.
func RightsOf(n *metastore.Inode) rights.File {
	f := rights.File{Dir: n.Dir, Mode: n.Mode, Group: n.Group}
	for _, e := range n.ACL {
		f.ACL = append(f.ACL, rights.Entry{Kind: rights.Kind(e.Kind), Name: e.Name, Rights: e.Rights})
	}
	return f
}

// claimsXattr is old data. Leaders up to release 0.6 saved the trees that mounts had claimed in this attribute of the root. It means nothing
// once those mounts have stopped, and is only hidden from clients.
const claimsXattr = "goosefs.claims"

// Package metasync brings what an under file system holds into the namespace: lazily, when a path is first asked for, and again when what is
// known is older than the caller allows. However many ask for one path, it is looked up once, and not again for a create that follows
// (sync.go). What is in use does not get that old: see refresh.go. Bucket events have single keys looked at (events.go, hints.go), and
// unused names are forgotten (forget.go).
//
// All listings are one mechanism. A pass (pass.go) reads the pages of a directory or a tree, and applies (apply.go) what differs
// (diff.go). A load (loads.go) shares a pass among readers, and runs only as far as they want (read.go), or as their walks and lookups
// have earned (list_ahead.go). All loads together have one bound on memory.
package metasync

import (
	"context"
	"log/slog"
	"math"
	"path"
	"strings"
	"sync"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/sources"
	"goosefs/roles/master/writeback"
	"goosefs/ufs/frozen"
)

// Leader is what a [Syncer] needs of its master.
type Leader interface {
	// TermContext returns a context that ends with the leadership, or why this master cannot answer. NotLeader is that error after the end.
	TermContext() (context.Context, error)
	NotLeader() error
	// Go starts a goroutine that the master waits for when it stops.
	Go(run func())
	// Refresher is nil unless this master leads.
	Refresher() *Refresher

	Header() metastore.Header
	Propose(ctx context.Context, c writeback.Command, paths ...string) (*metastore.Result, error)
	// Push notifies mounts, and does not wait for them.
	Push(paths []string)
	// MountUses reports whether a mount is notified of changes of a path.
	MountUses(path string) bool
	CheckDiskSpace() error
	// WithoutWritten returns the names that are gone from a directory, except those that a program is writing.
	WithoutWritten(ctx context.Context, dir string, gone []metastore.Gone) []metastore.Gone
	// MayBeRead returns the files that a command would take from programs which read them, see [metastore.LoadEntries.Retain].
	MayBeRead(ctx context.Context, c metastore.LoadEntries) []int64

	// Look begins a look at entries of a directory, see [writeback.Look].
	Look(ctx context.Context, dir string) (*writeback.Look, error)
}

// Options are those of a [Syncer].
type Options struct {
	Store     *metastore.Store
	Leader    Leader
	Sources   *sources.Pool
	BlockSize int64     // of the files that are found
	FlatMost  int64     // entries after which the listing of a tree is given up, so that they can be forgotten directory by directory
	Since     time.Time // if set, nothing from before it is fresh
	Now       func() time.Time
	Log       *slog.Logger
}

// Syncer loads the metadata of all sources of a master. Only a leader asks them.
type Syncer struct {
	store     *metastore.Store
	leader    Leader
	sources   *sources.Pool
	blockSize int64
	now       func() time.Time
	log       *slog.Logger
	flights   *flights
	loads     loads
	passes    sync.Map // of those under way
	ahead     ahead
	atStart   startSync
	names     nameCache
	misses    misses
	memory    memory
	flatMost  int64

	readers    pagedReaders
	disordered sync.Map // of the ids of directories whose listing has left its order, until they are read from the start

	// Uses protects the names that callers rely on from being forgotten.
	Uses Uses
}

// New returns a Syncer.
func New(o Options) *Syncer {
	return &Syncer{
		store: o.Store, leader: o.Leader, sources: o.Sources, blockSize: o.BlockSize, now: o.Now, log: o.Log, flights: newFlights(), atStart: startSync{since: o.Since}, flatMost: o.FlatMost,
		memory: newMemory(listingMemory),
	}
}

// AskingForTree is how many callers wait for the listing of a tree that is under way.
func (l *Syncer) AskingForTree(at string) (waiters int) {
	l.loads.mu.Lock()
	defer l.loads.mu.Unlock()
	for _, ld := range l.loads.byPath[at] {
		if ld.flat {
			waiters += ld.waiters
		}
	}
	return waiters
}

// LimitMemory replaces the bound on the memory of listings. It is for tests, which call it before the first listing.
func (l *Syncer) LimitMemory(bytes int) { l.memory = newMemory(bytes) }

// Memory estimates the bytes that listings keep.
func (l *Syncer) Memory() int {
	l.loads.mu.Lock()
	defer l.loads.mu.Unlock()
	l.names.mu.Lock()
	defer l.names.mu.Unlock()
	used, _ := l.loads.usageLocked(nil)
	return used + l.names.bytes + l.memory.ahead.Held()*pageBytes
}

// startSync implements [Options.Since]: what the namespace had before the master started is compared with its source on first use.
// Files and listings have a time of comparison. That a directory exists has none, so those that were checked are noted here.
type startSync struct {
	since   time.Time // zero: the option is off
	checked sync.Map  // of the ids of directories
}

// outdate returns r as if nothing had been compared before the start.
func (k *startSync) outdate(r metastore.Resolution) metastore.Resolution {
	old := func(n *metastore.Inode) bool {
		return !k.since.IsZero() && n != nil && n.SyncTime > 0 && n.SyncTime < k.since.UnixMilli()
	}
	if old(r.Inode) {
		r.Inode = new(*r.Inode)
		r.Inode.SyncTime = 0
	}
	if old(&r.Deepest) {
		r.Deepest.SyncTime = 0
	}
	return r
}

// unchecked reports whether r is a stored directory that nobody has seen in its source since the start.
func (k *startSync) unchecked(r metastore.Resolution) bool {
	n := r.Inode
	if k.since.IsZero() || n == nil || !n.Dir || r.Pending || n.MountID != 0 || n.Persistence != metastore.Persisted || r.Mount.ID == 0 {
		return false
	}
	_, checked := k.checked.Load(n.ID)
	return !checked && max(n.CreateTime, n.SyncTime) < k.since.UnixMilli()
}

// MaxAge is how old what is known of the under file system may be. Negative: any age; asKnown: it is not even asked
// for what is not known.
type MaxAge time.Duration

const (
	AnyAge     MaxAge = -1
	CachedOnly MaxAge = math.MinInt64

	// presentIfReachable is the least age above 0. Unlike 0, it does with what is known while the source is down.
	presentIfReachable = MaxAge(time.Millisecond)
)

// stale says whether something compared with its source at ms is too old at now. ms can be later than now: two listings in one
// millisecond get different times, a clock is set back, or the last leader's was ahead. That makes nothing fresh for longer.
func (f MaxAge) stale(ms int64, now time.Time) bool {
	age := now.UnixMilli() - ms
	return f >= 0 && max(age, -age) >= time.Duration(f).Milliseconds()
}

// in is the age that holds in a mount: a snapshot is never compared with a source.
func (f MaxAge) in(m metastore.Mount) MaxAge {
	if frozen.IsSnapshot(m.UFS) {
		return min(f, AnyAge)
	}
	return f
}

// since is the moment that an answer must not be older than.
func (f MaxAge) since(now time.Time) time.Time {
	if f < 0 {
		return time.Time{}
	}
	return now.Add(-time.Duration(f))
}

// syncNeed decides what must be asked of the under file system before r can be believed. It only decides.
type syncNeed int

const (
	upToDate    syncNeed = iota // nothing
	syncMissing                 // what lies below the deepest known directory
	syncInode                   // the inode itself
)

// decideStat: a directory is compared with its source only when the present state is asked for, because it has no time
// of comparison of its own; else its parent's listing tells whether it is there.
func decideStat(r metastore.Resolution, max MaxAge, now time.Time) syncNeed {
	switch {
	case r.Mount.ID == 0 || max == CachedOnly || r.Pending:
		return upToDate
	case r.Inode == nil && !r.Deepest.Dir:
		return upToDate // below a file there is nothing
	case r.Inode == nil && max != 0 && NotInUFS(r.Deepest):
		return upToDate // below it there is nothing either
	case r.Inode == nil && r.Deepest.Xattr[omittedXattr] != nil && path.Dir(r.Path) == r.DeepestPath:
		return syncMissing
	case r.Inode == nil && r.Deepest.ChildrenLoaded && !max.stale(r.Deepest.SyncTime, now):
		return upToDate
	case r.Inode == nil:
		return syncMissing
	case r.Inode.MountID != 0 || r.Inode.Persistence != metastore.Persisted:
		return upToDate
	case r.Inode.SyncTime == metastore.Unverified, r.Inode.Dir && max >= 0 && max <= presentIfReachable, !r.Inode.Dir && max.stale(r.Inode.SyncTime, now):
		return syncInode
	}
	return upToDate
}

// decideList says whether the directory r must be listed in the under file system first.
func decideList(r metastore.Resolution, max MaxAge, now time.Time) bool {
	if r.Mount.ID == 0 || r.Inode == nil || !r.Inode.Dir || max == CachedOnly || r.Unstored {
		return false
	}
	if NotInUFS(*r.Inode) {
		return false
	}
	return !r.Inode.ChildrenLoaded || max.stale(r.Inode.SyncTime, now)
}

// NotInUFS says whether no under file system has the inode.
func NotInUFS(n metastore.Inode) bool {
	return n.Persistence != metastore.Persisted && n.MountID == 0
}

// target is the path that must be looked up: r itself, or the first component of it that is missing.
func (l syncNeed) target(r metastore.Resolution) string {
	if l != syncMissing {
		return r.Path
	}
	rest := strings.TrimPrefix(strings.TrimPrefix(r.Path, r.DeepestPath), "/")
	first, _, _ := strings.Cut(rest, "/")
	return path.Join(r.DeepestPath, first)
}

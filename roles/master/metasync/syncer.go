// Package metasync brings what an under file system holds into the namespace: lazily, when a path is first asked for, and again when what is
// known is older than the caller allows. However many ask for one path, it is looked up once, and not again for a create that follows
// (misses.go). What is in use does not get that old: see refresh.go.
//
// All listings are one mechanism. A pass (pass.go) reads the pages of a directory or a tree, and applies what package diff finds
// (apply.go). A load (loads.go) shares a pass among readers, and runs only as far as they want (reach.go, read.go, read_keys.go), or as
// their walks and lookups have earned (walks.go, list_ahead.go). All loads together have one bound on memory (memory.go).
package metasync

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/sources"
	"goosefs/roles/master/writeback"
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

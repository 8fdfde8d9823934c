// Package metasync brings what an under file system holds into the namespace: lazily, when a path is first asked for, and again when what is
// known is older than the caller allows. However many ask for one path, it is looked up once. What is in use does not get that old: see
// refresh.go.
package metasync

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"strings"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/refresh"
	"goosefs/roles/master/internal/writeback"
	"goosefs/ufs"
)

// ListLimit is the longest listing of one directory.
const ListLimit = 10 * time.Minute

// Leader is what a [Syncer] needs of its master.
type Leader interface {
	// Term returns a context that ends with the leadership, or why this master cannot answer. NotLeader is that error after the end.
	Term() (context.Context, error)
	NotLeader() error
	// Go starts a goroutine that the master waits for when it stops.
	Go(run func())
	// Refresher is nil unless this master leads.
	Refresher() *refresh.Refresher

	Header() metastore.Header
	Propose(ctx context.Context, c writeback.Command, paths ...string) (*metastore.Result, error)
	// Push notifies mounts, and does not wait for them.
	Push(paths []string)
	// KnowsFormat reports whether all masters know a format of the journal. AwaitFormat gives them time to say so.
	KnowsFormat(format int) bool
	AwaitFormat(ctx context.Context, format int) bool
	DiskFull() bool

	// Look begins a look at entries of a directory, see [writeback.Look].
	Look(ctx context.Context, dir string) (*writeback.Look, error)
	Source(m metastore.Mount) (Source, error)
	// AwaitSource runs a lookup, and repeats it during a short outage of the source unless it is optional.
	AwaitSource(ctx context.Context, m metastore.Mount, optional bool, lookUp func(context.Context) error) error
	// OutOfReach reports whether an error is a [Source.Failure].
	OutOfReach(err error) bool
}

// Source is the under file system of one mount.
type Source interface {
	// Call runs a call about one object, and CallFor one that may take up to a limit.
	Call(ctx context.Context, call func(context.Context, ufs.UFS) error) error
	CallFor(ctx context.Context, limit time.Duration, call func(context.Context, ufs.UFS) error) error
	// Flat reports whether it is a [ufs.Flat].
	Flat() bool
	// Failure is the error for clients when it cannot be asked.
	Failure(cause error) error
}

// Options are those of a [Syncer].
type Options struct {
	Store     *metastore.Store
	Leader    Leader
	BlockSize int64     // of the files that are found
	Since     time.Time // if set, nothing from before it is fresh
	Now       func() time.Time
	Log       *slog.Logger
}

// Syncer loads the metadata of all sources of a master. Only a leader asks them.
type Syncer struct {
	store     *metastore.Store
	leader    Leader
	blockSize int64
	now       func() time.Time
	log       *slog.Logger
	flights   *flights
	atStart   startSync
}

// New returns a Syncer.
func New(o Options) *Syncer {
	return &Syncer{
		store: o.Store, leader: o.Leader, blockSize: o.BlockSize, now: o.Now, log: o.Log, flights: newFlights(), atStart: startSync{since: o.Since},
	}
}

// AskingForTree is how many callers wait for the listing of a tree that is under way.
func (l *Syncer) AskingForTree(at string) int { return l.flights.askers("tree " + at) }

func child(dir, name string) string { return strings.TrimSuffix(dir, "/") + "/" + name }

func errnoOf(err error) syscall.Errno {
	errno, _ := errors.AsType[syscall.Errno](err)
	return errno
}

func pathErr(op, p string, errno syscall.Errno) *fs.PathError {
	return &fs.PathError{Op: op, Path: p, Err: errno}
}

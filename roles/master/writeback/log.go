// Package writeback has under file systems follow the namespace. It is the only code of the master that changes one.
//
// What there is to do is in the metastore: its records ([metastore.Record]), their order and their merging. A [Log] carries them out
// for one leadership:
//
//	schedule.go     where each record waits, and until when; withheld.go has the waits that writers ask for
//	dispatch.go     starts and stops tries, within the limits of their lanes
//	try.go          one try: claim, perform, and say what came of it; steps.go brings that into the journal
//	perform.go      the requests to the store, with put.go, put_parts.go, remove.go and attributes.go
//	send.go         the orders to workers
//	await.go        changes, and the callers that wait for them; write_check.go refuses those that a store will not take
//	through.go      uploads that begin before their files are complete; early.go and early_parts.go have those of mounts
//	look.go         readings of a store, which must not undo a record that ends meanwhile
//	known_names.go  stores whose listings lag
//	report.go       what is pending; resolve.go has the decisions about it
//	stores.go       the way to the store of each mount
//
// Every request names the version that it may replace, and can be repeated. So a new leader just goes on, and the late request of a
// former one finds another version. How often a record has failed is known to the leader only; that it is parked is in the log.
//
// # Decisions
//
//   - What puts it into the bucket? The leader's write-back log. It waits a second for further changes of the file. Then it has a worker send
//     one PUT, on the condition that the bucket still has the version that it knows. Bytes that are in the journal it sends itself (put.go).
//   - Which pending change runs next? Those with a waiting caller, then the oldest. A bucket gets as many as fill the links of the
//     workers (dispatch.go).
package writeback

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/ufs"

	"golang.org/x/sync/singleflight"
)

// Command is a command of the metastore.
type Command interface{ Encode() []byte }

// Leader is what a Log needs of its master.
type Leader interface {
	// Header begins a command.
	Header() metastore.Header
	// ProposeReserved has all masters apply a command, also on a disk that is nearly full, and tells mounts that the paths have changed.
	ProposeReserved(ctx context.Context, c Command, paths ...string) (*metastore.Result, error)
	// Confirm returns nil if a quorum says that this master still leads.
	Confirm(ctx context.Context) error
	// UseSource calls do with the under file system of a mount.
	UseSource(m metastore.Mount, do func(ufs.UFS) error) error
	// UploadOrder tells a worker how to reach the mount of a put, and where the blocks of its file are.
	UploadOrder(m metastore.Mount, r *metastore.Record) (*clusterpb.UploadOrder, error)
	// PutLost says whether a block of the file of a put is on no worker any more.
	PutLost(r *metastore.Record) bool
}

// Workers is what a Log needs of the workers.
type Workers interface {
	// Live returns the ids of the live workers.
	Live() map[int64]bool
	AnyLive() bool
	HolderOf(block int64) (worker int64, found bool)
	CachedBytes(file int64) map[int64]int64
	FilesBeingWritten() map[int64]bool
	// OrderOn gives a worker an order, and says whether it could.
	OrderOn(worker int64, o *clusterpb.WorkerOrders) bool
	// CacheOn has the worker that would be asked for a small file keep its bytes.
	CacheOn(file *clusterpb.FileSource)
	MarkPersistedOnHolders(files []int64)
	FreeOnHolders(files []int64)
}

// Options are what a Log is made of.
type Options struct {
	Store   *metastore.Store
	Leader  Leader
	Workers Workers
	Logger  *slog.Logger
	Cluster string // makes tokens unique
	// Secure says whether a record may run as far as open files go. An error says why that will not be so before they are closed.
	Secure func(*metastore.Record) (bool, error)
	// SyncPath compares a path with its under file system.
	SyncPath func(ctx context.Context, path string) error
	// Writers knows who has a file open for writing; nil: nobody.
	Writers Writers

	Every      time.Duration // between two looks at what no event tells
	Retry      time.Duration // after a first failure; doubled for each next
	OutageWait time.Duration // how long callers that depend on the store wait while it is out of reach

	// The bounds of one mount's backlog, at which writers wait.
	MostChanges, MostBytes int64
	SmallBytes             int64 // above which small files do not wait for further changes
}

// Log carries out the records during one leadership. Its methods may be called from many goroutines.
//
// The Log itself owns the schedule: it decides when each record gets a [try], which performs it, and it lets callers wait for records and
// report on them. Each of its parts has its own state, and none of them knows the Log.
//
// Locks are taken in this order: mu, that of the early uploads, that of the metastore. No other part's lock is held while those of the
// Log or of the early uploads are taken.
type Log struct {
	*stores
	Senders *Senders
	Early   *EarlyUploads
	Checks  *WriteChecks

	journal    *journal
	looks      *looks
	otherNames *otherNames

	waking        chan struct{}
	sharedUploads singleflight.Group // by multipart upload: its parts wait for one upload of the bucket to begin
	copies        sync.Map           // the uploads of the copies that run, see [Log.loggingCopies]
	newLinks      sync.Map           // the paths that [Log.learnLink] works on

	mu struct {
		sync.Mutex
		schedule
		refusals map[uint64]refusal  // of held records, for their callers
		landed   map[int64]time.Time // files that doubted records have completed, likewise
		changed  chan struct{}       // closed and replaced when a record has come further
	}
}

// New makes the Log of a leadership, which ends with ctx.
func New(ctx context.Context, o Options) *Log {
	ss := newStores(ctx, o)
	l := &Log{stores: ss, Senders: newSenders(ss), Checks: &WriteChecks{stores: ss}, looks: newLooks(), waking: make(chan struct{}, 1)}
	l.mu.schedule = newSchedule()
	l.mu.inherited = o.Store.LastRecord()
	l.mu.refusals, l.mu.changed = map[uint64]refusal{}, make(chan struct{})
	l.mu.landed = map[int64]time.Time{}
	l.Early = &EarlyUploads{stores: ss, senders: l.Senders, inherited: l.mu.inherited, awaitPath: l.awaitPath, reconsider: l.reconsider}
	l.journal = newJournal(ss, l.looks)
	l.otherNames = &otherNames{stores: ss, edited: map[int64]map[string]bool{}}
	return l
}

// Run works until the leadership ends.
func (l *Log) Run() {
	defer l.running.Wait()
	l.running.Go(l.journal.proposeSteps)
	l.running.Go(l.persistOldLinks)
	l.running.Go(l.releaseAbandoned)
	watch := l.Store.WatchLog()
	defer watch.End()
	timer := time.NewTimer(l.Every)
	defer timer.Stop()
	for {
		timer.Reset(l.turn(watch.Take()))
		select {
		case <-watch.Wake:
		case <-l.waking:
		case <-timer.C:
		case <-l.ctx.Done():
			return
		}
	}
}

func (l *Log) wake() {
	select {
	case l.waking <- struct{}{}:
	default:
	}
}

func (l *Log) changedLocked() {
	close(l.mu.changed)
	l.mu.changed = make(chan struct{})
}

// verdict is what a failed try says about the next one.
type verdict uint8

const (
	passing    verdict = iota // it may succeed; this one may have had its effect
	later                     // nothing was tried: something else has to happen first
	conflict                  // somebody else has changed the name
	refused                   // the store will say the same
	lost                      // the bytes are gone
	unverified                // a record of a backup does not fit the store
	superseded                // the put was stopped, and the store has none of it
)

// judged is an error that knows its verdict.
type judged struct {
	error
	verdict verdict
}

func (e judged) Unwrap() error { return e.error }

// judge decides what an error of a store means.
func judge(r *metastore.Record, err error) verdict {
	if known, ok := errors.AsType[judged](err); ok {
		return known.verdict
	}
	if ufs.Retryable(err) {
		return passing
	}
	switch ufs.Errno(err) {
	case syscall.EEXIST, syscall.ESTALE, syscall.ENOTDIR, syscall.EISDIR, syscall.ENOTEMPTY:
		return conflict
	case syscall.ENOENT:
		if r.Kind == metastore.Move || r.Kind == metastore.Remove && r.Conditional {
			return conflict
		}
	}
	if ufs.Refused(err) {
		return refused
	}
	return passing
}

func errorf(path string, errno syscall.Errno, format string, args ...any) error {
	return &metastore.Error{Text: fmt.Sprintf(format, args...), Err: &fs.PathError{Op: "persist", Path: path, Err: errno}}
}

// forCallers words the error of a try for a caller of the master. A store that is slow or away is EIO: it must not look like a busy
// master.
func forCallers(r *metastore.Record, path string, err error) error {
	if worded, ok := errors.AsType[*metastore.Error](err); ok {
		return worded
	}
	switch v, errno := judge(r, err), ufs.Errno(err); {
	case errno == syscall.EEXIST && r.Kind == metastore.Put && r.Held == "":
		return errorf(path, errno, "another program has written %s in the under file system; both versions are kept: to choose one, run goosefs fs resolve %s", path, path)
	case errno == syscall.EEXIST && r.Kind == metastore.Mkdir:
		return errorf(path, syscall.ENOTDIR, "%s already exists in the under file system, and is not a directory", path)
	case errno == syscall.EEXIST:
		return errorf(path, errno, "%s already exists in the under file system, and goosefs did not create it", path)
	case errno == syscall.ESTALE && v == conflict:
		return errorf(path, errno, "another program has changed the file in the under file system: %v", err)
	case v == passing && errno != syscall.ENOSPC && errno != syscall.EDQUOT:
		return errorf(path, syscall.EIO, "%v", err)
	default:
		return errorf(path, errno, "%v", err)
	}
}

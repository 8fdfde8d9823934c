// Package writeback has under file systems follow the namespace. It is the only code of the master that changes one.
//
// What there is to do is in the metastore: its records ([metastore.Record]), their order and their merging. A [Log] carries them out
// for one leadership:
//
//	schedule.go   where each record waits; start.go decides until when, and delay.go has the waits that writers ask for
//	dispatch.go   starts and stops tries, within the limits of their lanes (lanes.go)
//	try.go        one try: claim, perform, and say what came of it; steps.go brings that into the journal
//	look.go       readings of a store; looks.go keeps them from undoing a record that ends meanwhile
//	confirm.go    whether this master still leads, right before a request
//	put.go, move.go, remove.go, perform.go   the requests to the store
//	way.go        how the bytes of a file get there: put_single.go has one request, and put_parts.go an upload
//	attributes.go, unstored.go   links and attributes, and those that a store lacks
//	old_data.go   converts the pending work and the links that earlier releases have stored
//	links.go      changes that would pass through a symbolic link in a folder
//	withheld.go   files that their writers have not closed yet
//	doubt.go      what a failed request of a waiting caller has done
//	stray.go      uploads that are only to be aborted; abort_again.go is for parts that land late
//	late.go       removals that a store may still carry out after they have failed
//	known_names.go, confirm_listing.go   stores whose listings lag
//	send.go       the orders to workers; orders.go waits for them
//	early.go, early_parts.go, early_seal.go   files that are uploaded while they are written; early_pin.go is for those that fit nowhere else
//
// Every request names the version that it may replace, and can be repeated. So a new leader just goes on, and the late request of a
// former one finds another version. How often a record has failed is known to the leader only; that it is parked is in the log.
//
// # Decisions
//
//   - What puts it into the bucket? The leader's write-back log. It waits a second for further changes of the file. Then it has a worker send
//     one PUT, on the condition that the bucket still has the version that it knows. Bytes that are in the journal it sends itself (put.go).
//   - Which pending change runs next? Those with a waiting caller, then the oldest. A bucket gets as many as fill the links of the
//     workers (lanes.go).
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

	"goosefs/internal/secrets"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/link"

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
type Log struct {
	Options
	ctx     context.Context // of the leadership
	running sync.WaitGroup
	waking  chan struct{}
	steps   chan *steps
	awaited chan struct{} // a token: a caller waits for steps that are yet to be proposed
	looks   *looks
	senders senders
	early   earlyUploads

	otherNames otherNames

	sharedUploads singleflight.Group // by multipart upload: its parts wait for one upload of the bucket to begin
	writeChecks   sync.Map           // of a *writeCheck by the id of its mount
	copies        sync.Map           // the uploads of the copies that run, see stray.go
	newLinks      sync.Map           // the paths that [Log.learnLink] works on

	// Locks are taken in this order: mu, that of the early uploads, that of the metastore.
	mu struct {
		sync.Mutex
		schedule
		refusals  map[uint64]refusal  // of held records, for their callers
		landed    map[int64]time.Time // files that doubted records have completed, likewise
		firstUses map[int64]firstUse  // by mount, of stores that list late
		changed   chan struct{}       // closed and replaced when a record has come further
	}
}

// New makes the Log of a leadership, which ends with ctx.
func New(ctx context.Context, o Options) *Log {
	l := &Log{
		Options: o, ctx: ctx, waking: make(chan struct{}, 1), steps: make(chan *steps), awaited: make(chan struct{}, 1), looks: newLooks(),
	}
	l.senders.mu.orders = map[uint64]*order{}
	l.otherNames.edited = map[int64]map[string]bool{}
	l.mu.schedule = newSchedule()
	l.mu.inherited = o.Store.LastRecord()
	l.mu.refusals, l.mu.changed = map[uint64]refusal{}, make(chan struct{})
	l.mu.landed = map[int64]time.Time{}
	l.mu.firstUses = map[int64]firstUse{}
	return l
}

// Run works until the leadership ends.
func (l *Log) Run() {
	defer l.running.Wait()
	l.running.Go(l.proposeSteps)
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

// mountOf finds a mount as it is now; its ID is 0 if it is gone.
func (l *Log) mountOf(id int64) metastore.Mount {
	for _, m := range l.Store.Mounts() {
		if m.ID == id {
			return m
		}
	}
	return metastore.Mount{}
}

// use calls do with the store of a mount. It fails with EROFS for a kind that can only be read.
func (l *Log) use(m metastore.Mount, do func(store) error) error {
	return l.Leader.UseSource(m, func(u ufs.UFS) error {
		l.lagging(m.ID, u)
		c, err := ufs.ChangerOf(u)
		if err != nil {
			return err
		}
		return do(store{c, u})
	})
}

// store is an under file system that can be changed.
type store struct {
	ufs.Changer
	plain ufs.UFS
}

// keeper returns the store as one that keeps attributes, or nil.
func (s store) keeper() ufs.AttributeKeeper { return ufs.KeeperOf(s.plain) }

// chowner returns the store as one that keeps owners, or nil.
func (s store) chowner() ufs.Chowner {
	if c, able := s.plain.(ufs.Chowner); able && c.KeepsOwners() {
		return c
	}
	return nil
}

// Abilities says what the store of a mount can do; nothing if it cannot be opened.
func (l *Log) Abilities(m metastore.Mount) (a metastore.Abilities) {
	_ = l.use(m, func(s store) error { // the record will fail, and say why
		if s.Copies() {
			a |= metastore.CopiesToMove
		}
		if _, able := s.plain.(ufs.Attributer); able {
			a |= metastore.KeepsAttributes
		}
		if s.chowner() != nil {
			a |= metastore.KeepsOwners
		}
		if _, able := s.plain.(ufs.Linker); able {
			a |= metastore.KeepsLinks
		}
		if s.keeper() != nil {
			a |= metastore.KeepsMetadata | metastore.KeepsAttributes | metastore.KeepsLinks
		}
		return nil
	})
	return a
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

// stopped is why nothing may be written to a mount; nil if it may.
func stopped(m metastore.Mount) error {
	switch {
	case m.ID == 0:
		return errorf("", syscall.ENOENT, "the under file system has been unmounted")
	case m.Options[link.NoAccess] != "":
		return errorf(m.Path, syscall.EIO, "%v", link.Allowed(secrets.MaskURI(m.UFS), m.Options))
	case m.ReadOnly:
		return errorf(m.Path, syscall.EROFS, "the mount %s is read-only", m.Path)
	}
	return nil
}

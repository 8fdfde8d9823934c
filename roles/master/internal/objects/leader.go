package objects

import (
	"context"
	"log/slog"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/writeback"
	"goosefs/ufs"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pb"
)

// Options are what a [Service] works with.
type Options struct {
	Store   *metastore.Store
	Leader  Leader
	Paths   Paths
	Rules   Rules
	Rights  Rights
	Workers Workers

	BlockSize      int64         // of new files
	AbandonedAfter time.Duration // an upload that gets no part is aborted
	Now            func() time.Time
	Log            *slog.Logger
}

// Leader changes the namespace. Its calls fail on a master that does not lead.
type Leader interface {
	// Confirm returns when the store has all that any caller was told.
	Confirm(ctx context.Context) error
	// Header is that of a command which makes nothing, and HeaderOf that of one whose caller owns what it makes.
	Header() metastore.Header
	HeaderOf(ctx context.Context) metastore.Header
	// Applied reports whether an operation is repeated, so that its command gets the first answer.
	Applied(op metastore.OpID) bool
	// KnowsFiles reports whether all masters and workers can read a file that consists of parts.
	KnowsFiles() bool
	// KnowsFormat reports whether all masters know a format of the journal.
	KnowsFormat(ctx context.Context, format int) bool

	// Propose applies a command that no under file system follows. ProposeNew refuses it while a disk is full.
	Propose(ctx context.Context, c writeback.Command, paths ...string) (*metastore.Result, error)
	ProposeNew(ctx context.Context, c writeback.Command) (*metastore.Result, error)
	// Change applies one that an under file system may have to follow.
	Change(ctx context.Context, c writeback.Change) (*metastore.Result, error)
	Remove(ctx context.Context, c metastore.Delete) error
	// AwaitFile returns when the under file system has a file, or a try has failed.
	AwaitFile(ctx context.Context, file int64, path string) error
	WithLog(do func(*writeback.Log) error) error
}

// Age is how old what is known of an under file system may be.
type Age int

// The ages.
const (
	Usual   Age = iota // as is set for the path
	Present            // the under file system is asked
	AnyAge             // it is asked only for what is not known
	AsKnown            // it is not asked
)

// Paths tells what is at a path.
type Paths interface {
	Stat(ctx context.Context, path string, age Age) (metastore.Resolution, error)
	// List is Stat that also has the entries of a directory known.
	List(ctx context.Context, path string, age Age) (metastore.Resolution, error)
	Describe(n *metastore.Inode, path string) *pb.FileInfo
	// Bucket makes a request that only reads to the source of a mount, and reports whether that is a bucket. If not, or if read is nil, it makes none.
	Bucket(ctx context.Context, m metastore.Mount, read func(context.Context, ufs.HeaderKeeper) error) (is bool, err error)
	// PlaceOfPart is what a client names to a worker to write the part with an id to the source of a mount.
	PlaceOfPart(m metastore.Mount, id int64) string
	// Omitted says which entries of a directory its source has that are not shown; "" if there are none.
	Omitted(dir *metastore.Inode) string
	// HasSettings reports whether something is set for the path itself.
	HasSettings(path string) bool
}

// Storing is when the under file system gets a new file.
type Storing int

// The ways, by write type.
const (
	Never Storing = iota
	Later         // after the answer
	First         // before it
)

// Rules are those for every new file, whichever way it comes.
type Rules interface {
	StoringIn(ctx context.Context, dir string) Storing
	// CheckPath refuses a path that nothing can have, or that lacks the under file system which the caller asks for.
	CheckPath(ctx context.Context, path string) error
	// CheckStoredName refuses a name that the under file system cannot have.
	CheckStoredName(path string, dir bool) error
	CheckWritable(path string) error
	CheckBytes(path string, b *clusterpb.NewBytes, persist bool) error
	CheckQuota(ctx context.Context, path string, more int64) error
	// AdmitName returns when no mount's claim keeps a name from being added, and holds that until done.
	AdmitName(ctx context.Context, path string) (done func(), err error)
	// Protect keeps a file that is about to be replaced readable for the programs that have it open.
	Protect(ctx context.Context, path string) (r metastore.Retention, done func())
}

// Rights are the caller's permissions.
type Rights interface {
	Allow(ctx context.Context, req any) error
	// AllowRead also refuses an id that is reserved for another user.
	AllowRead(ctx context.Context, id int64) error
	IsSuperuser(ctx context.Context) bool
}

// Workers tells what the workers hold.
type Workers interface {
	CheckLength(path string, file, blockSize, length int64) error
	FirstLostBlock(n *metastore.Inode, now time.Time) (index int64, found bool)
	FillParts() bool
	Status(now time.Time) []*clusterpb.WorkerStatus
}

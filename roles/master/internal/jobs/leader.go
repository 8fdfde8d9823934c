// Package jobs starts and runs the work that a user leaves to the cluster: to load, copy, move or persist a tree. The leader walks the
// tree with that user's rights, and gives workers orders (tree_job.go). Each kind of job has a file of its name, and leader.go has all
// that the package gets of the master.
package jobs

import (
	"context"
	"log/slog"
	"time"

	"goosefs/internal/shares"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/workers"
	"goosefs/wire/pb"
)

// Options are what a [Service] works with.
type Options struct {
	Store   *metastore.Store
	Workers *workers.Registry
	Rights  *access.Checker
	Leader  Leader
	Paths   Paths
	Files   Files

	StripeSize   int64
	PersistEvery time.Duration // between two looks at a file that is being persisted
	Now          func() time.Time
	Log          *slog.Logger
}

// Leader writes the log. Its calls fail on a master that does not lead.
type Leader interface {
	// Confirm returns when the store has all that any caller was told.
	Confirm(ctx context.Context) error
	// Term is the raft term.
	Term() uint64
	// Header is that of a command which makes nothing, and HeaderOf that of one whose caller owns what it makes.
	Header() metastore.Header
	HeaderOf(ctx context.Context) metastore.Header
	// ProposeNew applies a command that no under file system follows.
	ProposeNew(ctx context.Context, c Command) (*metastore.Result, error)

	// Actor is the user whose rights count for work that the caller leaves to the masters; "" if the caller is not known.
	Actor(ctx context.Context) string
	// ActFor returns the context of such work.
	ActFor(ctx context.Context, user string) context.Context
}

// Command is a command of the metastore.
type Command interface{ Encode() []byte }

// An age is how old what is known of an under file system may be. These two are no durations.
const (
	AnyAge  time.Duration = -1 // it is asked only for what is not known
	AsKnown time.Duration = -2 // it is not asked
)

// Paths tells what is at a path.
type Paths interface {
	// AgeFor is the age that a caller wants, or else the one that is set for the path.
	AgeFor(path string, wantedMs *int64) time.Duration
	Stat(ctx context.Context, path string, age time.Duration) (metastore.Resolution, error)
	// List is Stat that also has the entries of a directory known.
	List(ctx context.Context, path string, age time.Duration) (metastore.Resolution, error)
	// LoadTree has all below a directory known, if its source can list that at once.
	LoadTree(ctx context.Context, path string, age time.Duration) error

	// CheckName refuses a path that nothing can have.
	CheckName(op, path string) error
	ReadOnly(m metastore.Mount) bool
	// Source is what workers need to read from a mount.
	Source(m metastore.Mount) (uri string, options map[string]string)
	Shares() []shares.Share
}

// Files changes the namespace as the calls of clients do.
type Files interface {
	WriteTypeIn(dir string, otherwise pb.WritePType) pb.WritePType

	// These make missing parents too, and check the rights of the context's user.
	MakeDirectories(ctx context.Context, path string, mode uint32, kind pb.WritePType) error
	MakeSymlink(ctx context.Context, path, target string) error

	// These check no rights.
	Create(ctx context.Context, c metastore.CreateFile, o *pb.CreateFilePOptions) (*pb.FileInfo, error)
	Complete(ctx context.Context, req *pb.CompleteFilePRequest) error
	Delete(ctx context.Context, c metastore.Delete) error
	RemoveUnfinished(ctx context.Context, file int64)
	// Persist returns when the under file system has the file at a path.
	Persist(ctx context.Context, path string) error
}

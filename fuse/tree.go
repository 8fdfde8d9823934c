package fuse

import (
	"context"
	"iter"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
)

// Tree is what a mount needs of a cluster. Errors carry a syscall.Errno (errors.As). All methods are safe for
// concurrent use and return soon after their context ended.
type Tree interface {
	// Stat tells what path is now.
	Stat(ctx context.Context, path string, o client.StatOptions) (client.Info, error)
	// List streams the children of a directory by name, and ends with the first error. A file lists itself.
	List(ctx context.Context, path string, o client.StatOptions) iter.Seq2[client.Info, error]
	// OpenInfo opens the version of a file that info speaks of, without asking anyone.
	OpenInfo(info client.Info) File
	// Workers lists live and lost workers.
	Workers(ctx context.Context) ([]client.Worker, error)
	// Find tells what the file or directory with a number is now, and where.
	Find(ctx context.Context, number int64) (client.Info, error)
	// NewSession prepares the session of a mount, see [client.FS.NewSession].
	NewSession(id uint64, o client.Observer) Session
}

// Session is what a mount needs of a [client.Session].
type Session interface {
	draft.Session

	Declare(client.Interest)
	Run(context.Context) error
	Sync(context.Context)
	Leased() bool
	LeasedWithin(time.Duration) bool

	Subscribe(ctx context.Context, dir string) error
	SubscribeTree(ctx context.Context, dir string) error
	Lookup(ctx context.Context, at string, ask func() (client.Info, error)) (client.Info, error)
	List(ctx context.Context, dir string, list iter.Seq2[client.Info, error]) iter.Seq2[client.Info, error]

	Open(ctx context.Context, number int64, above func() []int64)
	Reopen(number int64)
	OpenForWriting(number int64)
	Created(number int64)
	Close(number int64)
	Doom(ctx context.Context, number int64) (call context.Context, lift func())
}

// File is one version of a file, open for reading.
type File interface {
	// ReadAt is like io.ReaderAt. ESTALE: the bytes of this version are gone.
	ReadAt(ctx context.Context, p []byte, off int64) (int, error)
	// Close is called once, when no read runs any more.
	Close() error
}

// Package ufs is the vocabulary of under file systems: the places where a
// dataset lives and stays (a web directory, a local folder, a bucket), and what
// the cache may ask of them.
//
// An object is a file of the source. Its bytes are named by a [Version], a token
// made from whatever the source offers to tell two states of an object apart: an
// ETag, a modification time and a length, an inode. Metadata is read once by Stat
// or List, and from then on every Open says which version it wants. That is the
// promise on which the whole cache rests:
//
//	Open yields exactly the bytes asked for, of exactly the version asked for,
//	or an error. Never fewer bytes, never more, never those of another version.
//
// An implementation ("kind") is one folder below this one:
//
//	web      index pages and files of an HTTP server, read-only
//	hf       a commit of a repository on the Hugging Face hub, read-only
//	frozen   a snapshot, read-only
//	file     a folder of this host
//	hdfs     a folder of HDFS
//	s3       a bucket of S3; cosn, oss, gs and azure are those of other vendors
//
// and every kind passes the one suite in test/ufstest. What buckets have in common is in object. scheme chooses a kind by URI.
//
// # Rules for every kind
//
//  1. Errors are [*fs.PathError]; the errno is found by [errors.As]. ENOENT is said
//     only when the source said so itself: a source that is ill, slow or out of
//     reach answers EIO, EAGAIN or ETIMEDOUT, because "not found" deletes metadata.
//     ESTALE says that the object is no longer the version asked for: read the
//     metadata anew. EROFS, EACCES, ENOTDIR, EISDIR, EEXIST, ENOTEMPTY, EINVAL mean what
//     they mean to a program.
//  2. The path in an error is the full one (URL, absolute path), without secrets.
//  3. No call outlives its context, and a silent source ends a call by itself.
//  4. All methods may be called from many goroutines at once.
//  5. Names are slash-separated, relative to the base, human (never
//     percent-encoded); "" is the base itself. [CleanName] says which are valid.
package ufs

import (
	"context"
	"io"
	"io/fs"
	"iter"
	"time"
)

// Version names the bytes of one object. It is opaque: only the kind that made
// it reads it, and everyone else compares it for equality. It is valid across
// processes and restarts. Directories have none ("").
type Version string

// Info describes one object or directory.
type Info struct {
	Name         string      // last element of the name; "" for the base
	Dir          bool        // a directory; Size and Version say nothing then
	Size         int64       // bytes in this version
	ModTime      time.Time   // zero: unknown
	Mode         fs.FileMode // permission bits, and perhaps the sticky and set-group-ID bits of a folder; 0: unknown
	Owner, Group string      // "": unknown
	Version      Version
	Weak         bool // the source offers no good validator: a change that keeps the length may go unseen
	Aliased      bool // an edit in place has made this version, and other names lead to the file; see [HardLinker]
	Archived     bool // the source may refuse to read or copy the object until it is restored

	// FollowedLink is the target of a symbolic link that a [LinkFollower] describes as what it leads to. It is relative to the link's
	// directory or, if it begins with a slash, to the base.
	FollowedLink string

	// Described is the time of the store's clock up to which an [AttributeKeeper] has shown or stored the entry's attributes; zero: it has
	// not. If a listing shows a later ModTime, they may have changed.
	Described  time.Time
	Attributes *Attributes // that it has read; nil: none

	// Omitted is why List names an entry without describing it; nil: it does. Name is
	// "" where the name itself cannot be shown, and the other fields say nothing.
	// EILSEQ says that it is a key which no path can name, and which no other call reaches.
	// ENOENT says that the entry leads nowhere; with any other error the caller keeps
	// what it knew of the entry.
	Omitted error
}

// UFS is an under file system, as far as it is read. One that can be written is also a [Changer].
type UFS interface {
	// Stat describes one object or directory.
	Stat(ctx context.Context, name string) (Info, error)

	// List yields the entries of one directory, in the source's order, each once.
	// It stops at its first error, which is yielded alone with a zero Info: a
	// listing that ended with an error says nothing about names it did not yield.
	// An entry that cannot be shown (unreadable, special, an unsafe name) spoils
	// nothing but itself: it has [Info.Omitted].
	List(ctx context.Context, name string) iter.Seq2[Info, error]

	// Open reads the n bytes from off of version v. The range must lie inside the
	// version (EINVAL otherwise; also for an empty v). The reader ends with io.EOF
	// after exactly n bytes, all proven, or with an error instead of the last of
	// them. Its reads stop when ctx ends. The caller closes it.
	Open(ctx context.Context, name string, v Version, off, n int64) (io.ReadCloser, error)
}

// Capacity is an ability of a UFS that knows its size, in bytes.
type Capacity interface {
	Capacity(ctx context.Context) (total, used int64, err error)
}

// Comparer is an ability of a UFS in which an object can get another version without
// another byte: its mode changes, or another server of a group answers.
type Comparer interface {
	// Unchanged reports whether the object has the same bytes now as when it was described
	// by old. It may ask the source. In doubt the answer is no.
	Unchanged(ctx context.Context, name string, old, now Info) bool
}

// NameChecker is an ability of a UFS that limits the length of whole names.
type NameChecker interface {
	// CheckName is ENAMETOOLONG if nothing can be made under a clean name; that of a
	// directory ends in a slash. It does not ask the source.
	CheckName(op, name string) error
}

// Sequential is an ability of a UFS that can be slow at starting in the middle
// of an object: while it reports true, each Open may cost a read of everything
// before off, so few long ranges, in order, are much cheaper than many short ones.
type Sequential interface {
	Sequential() bool
}

// Sweeper is an ability of a UFS whose uploads can leave remains behind when a
// process dies. Sweep removes those older than age below the whole base, and
// says how many.
type Sweeper interface {
	Sweep(ctx context.Context, age time.Duration) (int, error)
}

// A process that was paused learns only some time later that another one has taken over its work. Its context has not ended yet, and
// it would go on with a change that is long done and may have been undone since. A guard finds that out in time.

type guardKey struct{}

// WithGuard returns a context whose guard is called right before each step of a [Changer] that cannot be taken back. The guard ends
// the context if the step must not be made. It is called from many goroutines.
func WithGuard(ctx context.Context, guard func()) context.Context {
	return context.WithValue(ctx, guardKey{}, guard)
}

// Proceed is ctx.Err, after the guard of the context has been called.
func Proceed(ctx context.Context) error {
	if guard, found := ctx.Value(guardKey{}).(func()); found && ctx.Err() == nil {
		guard()
	}
	return ctx.Err()
}

// Pinner is an ability of a UFS whose URI does not say all that a mount shows: it may name a branch that moves, or a file as well as a directory.
type Pinner interface {
	// Pin returns the options with which any process opens what the URI means now. They are stored with the mount
	// when it is made, and never change.
	Pin(ctx context.Context) (options map[string]string, err error)
}

// Sought is a version of a file that is looked for, and what was found of it.
type Sought struct {
	Object

	Readable bool    // Open yields it
	Lasting  Version // names the same bytes, also after the file has been replaced or removed; "": nothing does
}

// Versioner is an ability of a UFS that may keep the old versions of its files.
type Versioner interface {
	// CopyVersion has the store copy a version of a file, in place of the version that to names. The names may be the same. It follows
	// the rules of [Changer].
	CopyVersion(ctx context.Context, from, to Object) (Info, error)
}

// KeyReader is an ability of a bucket, whose Stat takes a listing: it looks at one key, which is cheaper.
type KeyReader interface {
	// StatKey describes the object of a name, or the marker of a directory if the name ends in a slash. It does not find out whether a directory
	// hides the object. attributed reports that [AttributeKeeper.Describe] may have something to add.
	//
	// EINVAL means that listings do not show such a key, and ENOTSUP that only Stat can tell.
	StatKey(ctx context.Context, name string) (info Info, attributed bool, err error)
}

// EventQueue delivers the notifications of a bucket. A message comes again until it is deleted.
type EventQueue interface {
	// Receive waits a while for messages. It may return none.
	Receive(ctx context.Context) ([]EventMessage, error)
	// Delete removes messages that one Receive has returned.
	Delete(ctx context.Context, messages []EventMessage) error
	Close()
}

// EventMessage is one delivery of a message.
type EventMessage struct{ Body, Receipt string }

// Trees is an ability of a bucket. It serves the pending removals of directories that journal formats up to 7 have stored, which name a
// time in place of versions.
//
// next is called at the beginning and then about every thousand objects, with the number of those that are done. Its error ends the call.
type Trees interface {
	Flat

	// RemoveTree removes a directory with all that is in it, but for what is newer than a time, if that is not zero, and,
	// unless hidden, what no listing shows. That nothing is there is fine.
	RemoveTree(ctx context.Context, name string, newest time.Time, hidden bool, next func(done int) error) error
}

package fuse

import (
	"context"
	"iter"
	"os"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/internal/filelock"
	"goosefs/internal/wire/history"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// Tree is what a mount needs of a cluster. The program has one implementation, [FromClient], and [client.FS] describes the methods in
// full. A view wraps it to change Stat and List, and tests replace it.
//
// Errors carry a syscall.Errno (errors.As). All methods are safe for concurrent use and return soon after their context ended.
type Tree interface {
	// Stat tells what path is now.
	Stat(ctx context.Context, path string, o client.StatOptions) (client.Info, error)
	// List streams the children of a directory by name, and ends with the first error. A file lists itself.
	List(ctx context.Context, path string, o client.StatOptions) iter.Seq2[client.Info, error]
	// Find tells what the file or directory with a number is now, and where.
	Find(ctx context.Context, number int64) (client.Info, error)
	// OpenInfo opens the version of a file that info speaks of, without asking anyone.
	OpenInfo(info client.Info) File
	// NewSession prepares the session of a mount, see [client.FS.NewSession].
	NewSession(id uint64, o client.Observer) Session
	// Writer returns the client that changes the tree. A read-only mount does not call it.
	Writer() *client.FS

	// History names the cluster's present history, and Bind returns a tree whose calls reach only the history of a binding.
	History(ctx context.Context) (history.Name, error)
	Bind(b *history.Binding) Tree

	Workers(ctx context.Context) ([]client.Worker, error)
	Mounts(ctx context.Context) ([]client.MountPoint, error)
	QuotaFor(ctx context.Context, path string, more int64) (client.Quota, error)

	Lock(ctx context.Context, r client.LockRequest) (client.LockReply, error)
	Unlock(ctx context.Context, path string, file client.LockedFile, l filelock.Lock) error
	KeepLocks(ctx context.Context, session uint64, locks map[client.LockedFile][]filelock.Lock) (revoked bool, err error)

	PrefetchWorker(info client.Info) (worker int64, ok bool)
	Prefetch(ctx context.Context, worker int64, files []int64) error

	// CountPassthrough and NoteUse report reads that no worker has seen: of a worker's file by the kernel, and of the kernel's pages.
	CountPassthrough(bytes int64)
	NoteUse(info client.Info)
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

// File is one version of a file, open for reading. See [client.File].
type File interface {
	// ReadAt is like io.ReaderAt. ESTALE: the bytes of this version are gone.
	ReadAt(ctx context.Context, p []byte, off int64) (int, error)
	// View returns bytes without a copy, or nil if they have to be read.
	View(ctx context.Context, off int64, n int) (data []byte, release func())
	// Direct returns a descriptor of all the bytes.
	Direct(ctx context.Context) (*os.File, error)
	// Prepare fetches the beginning of the file, which finds out whether its source still has this version.
	Prepare(ctx context.Context) error
	// ReadOnce says that the caller keeps what it reads.
	ReadOnce()
	// Close is called once, when no read runs any more.
	Close() error
}

// FromClient shows what a client sees.
func FromClient(f *client.FS) Tree { return clientTree{f} }

type clientTree struct{ *client.FS }

func (t clientTree) Bind(b *history.Binding) Tree { return clientTree{t.FS.Bind(b)} }

func (t clientTree) Writer() *client.FS { return t.FS }

func (t clientTree) OpenInfo(info client.Info) File { return t.FS.OpenInfo(info) }

func (t clientTree) NewSession(id uint64, o client.Observer) Session { return t.FS.NewSession(id, o) }

// sourceTree applies [Options.ShowSource].
type sourceTree struct {
	Tree
	source func(client.Info) client.Info
}

func (t sourceTree) show(info client.Info) client.Info {
	if info.MountPoint && t.source != nil {
		info = t.source(info)
	}
	return info
}

func (t sourceTree) Stat(ctx context.Context, path string, o client.StatOptions) (client.Info, error) {
	info, err := t.Tree.Stat(ctx, path, o)
	return t.show(info), err
}

func (t sourceTree) List(ctx context.Context, path string, o client.StatOptions) iter.Seq2[client.Info, error] {
	return func(yield func(client.Info, error) bool) {
		for info, err := range t.Tree.List(ctx, path, o) {
			if !yield(t.show(info), err) {
				return
			}
		}
	}
}

// subscribedTree subscribes to all that it is asked about. The leader pushes a change only to the mounts that have subscribed to it, so
// whatever the mount caches must have come in one of three ways:
//
//   - through this tree;
//   - from [node.locate], which uses [client.Session.Lookup] too; or
//   - as the answer to a change in a directory, after [view.subscribe] to that directory.
//
// The moment of a question is taken before its subscription. So an answer for which the session had no stream counts as unconfirmed.
type subscribedTree struct {
	Tree
	session Session
}

func (t subscribedTree) Stat(ctx context.Context, at string, o client.StatOptions) (client.Info, error) {
	return t.session.Lookup(ctx, at, func() (client.Info, error) { return t.Tree.Stat(ctx, at, o) })
}

func (t subscribedTree) List(ctx context.Context, dir string, o client.StatOptions) iter.Seq2[client.Info, error] {
	return t.session.List(ctx, dir, t.Tree.List(ctx, dir, o))
}

// newSession gives the view its session, and returns the tree that subscribes through it.
func (m *view) newSession(tree Tree) Tree {
	m.session = tree.NewSession(m.kept.session.Load(), m.observer())
	m.trust.leased = m.session.Leased
	interest := client.Interest{Root: m.opts.Root, Directories: m.knownDirectories}
	if m.changes != nil {
		m.changes.files.UseSession(m.session)
		m.session.Dropped().LogTo(m.log)
		interest.UnderWay = func(d client.Demand) { m.changes.files.SharePages(d) } // an open that follows drops those pages
		interest.Recalled = m.changes.queue.Recall
	}
	m.session.Declare(interest)
	return subscribedTree{tree, m.session}
}

// knownDirectories returns the paths of the directories in which the kernel knows a name.
func (m *view) knownDirectories() (paths []string) {
	for dir := range m.nodes.parents() {
		if at := (node{m, dir}).path(); at != "" {
			paths = append(paths, at)
		}
	}
	return paths
}

// subscribe returns when the leader pushes the changes of some directories and their entries.
func (m *view) subscribe(ctx context.Context, dirs ...string) error {
	for _, dir := range dirs {
		if err := m.session.Subscribe(ctx, dir); err != nil {
			return err
		}
	}
	return nil
}

// registerWriter makes the mount a writer of a file that it holds by a number.
func (m *view) registerWriter(number int64) {
	if m.changes != nil {
		m.session.OpenForWriting(number)
	}
}

// enterAsWriter is [node.enter] for a program that may change the file. The mount registers before it looks at the file, so a patch of
// another host is either in what it sees, or announced to it.
func (n node) enterAsWriter(ctx context.Context, in *gofuse.OpenIn) (*client.Info, error) {
	n.m.registerWriter(n.hold(ctx).number)
	defer n.release()
	_, info, err := n.enter(ctx, in)
	return info, err
}

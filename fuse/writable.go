package fuse

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/fuse/draft"
	"goosefs/fuse/queue"
	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// A mount with the option rw takes writes. Files that are written are those of package draft; the operations on them, and on names, have
// files of their own here. [writableTree] tells the rest of the mount of a file with what has been written to it.

// changes is what a mount that takes writes has besides.
type changes struct {
	fs    *client.FS
	files *draft.Files

	// See queue.go.
	queue  *queue.Queue
	holder *queue.Holder

	trusted trustedSources

	underWay atomic.Int64 // requests that may wait for other hosts with a directory locked

	outdating struct{ begun, ended atomic.Int64 } // calls of [node.outdateName]
}

func (m *view) newChanges(fs *client.FS) *changes {
	c := &changes{fs: fs}
	o := draft.Options{Dir: m.opts.DraftDir, Type: m.opts.WriteType, LockLease: m.locks.leaseOf}
	o.Origin = func() draft.Origin { return draft.Origin{Point: m.at.point, History: m.binding.Name()} }
	c.queue, c.holder = m.newQueue(fs)
	o.Queue = queuedFiles{c.queue, m}
	c.files = draft.New(c.fs, o)
	c.files.OnPublished(m.published)
	return c
}

// writableTree shows files that this mount writes, or has written, as they are here.
type writableTree struct {
	Tree
	*changes
	root string
}

func (t writableTree) Stat(ctx context.Context, at string, o client.StatOptions) (client.Info, error) {
	info, err := t.Tree.Stat(ctx, at, o)
	return t.shown(showLink(info, t.root)), err
}

func (t writableTree) List(ctx context.Context, path string, o client.StatOptions) iter.Seq2[client.Info, error] {
	return func(yield func(client.Info, error) bool) {
		for info, err := range t.Tree.List(ctx, path, o) {
			if !yield(t.shown(showLink(info, t.root)), err) {
				return
			}
		}
	}
}

// shown is a file as the masters describe it, with what this mount has written to it.
func (c *changes) shown(info client.Info) client.Info {
	if info.SharesBytes() { // perhaps with a file that is being written
		return info
	}
	f := cmp.Or(c.files.Version(info.ID), c.files.Version(info.FileNumber()), c.files.Number(info.FileNumber()))
	if f == nil {
		return info
	}
	f.Observe(info)
	return f.Stat(info)
}

// published takes note of a version that this mount has made. The masters push nothing to it about that.
func (m *view) published(f *draft.File) {
	n := node{m, m.inodes.identity(uint64(f.Number()))}
	n.outdateName()
	if n.with(f).learnDraft(); m.pushes.of(n.id).pages < f.Foreign() {
		m.notifier.attributes(n.id, syscall.S_IFREG)
		go n.showLast() // the kernel may hold back the writing of pages until the request has its answer
	}
}

// outdateName makes the name of a file unknown whose bytes have changed, and returns its path.
func (n node) outdateName() (at string) {
	if c := n.m.changes; c != nil { // a read-only mount comes here when it loses a lock
		c.outdating.begun.Add(1)
		defer c.outdating.ended.Add(1)
	}
	if at = n.path(); at != "" {
		n.m.names.Invalidate(at)
	}
	return at
}

// awaitSource waits for the pending changes at a path, also for parked ones. See [Options.AwaitSource].
func (m *view) awaitSource(ctx context.Context, path string) {
	for said := false; m.opts.AwaitSource && path != ""; said = true {
		stuck, is := errors.AsType[*client.StuckError](m.changes.fs.Flush(ctx, path, nil))
		if !is {
			return
		}
		if !said {
			m.log.Warn("a program waits until a parked change is stored", "path", path, "err", stuck)
		}
		select {
		case <-ctx.Done():
			return
		case <-m.ended:
			return
		case <-time.After(time.Second):
		}
	}
}

// publishWait bounds how long a mount that ends waits for masters and workers.
const publishWait = 15 * time.Second

// publishOpen publishes the files that are still open, and all that is queued.
func (m *view) publishOpen(failed func(path string, err error)) {
	if m.changes != nil {
		ctx, stop := context.WithTimeout(context.Background(), publishWait)
		defer stop()
		m.changes.files.PublishOpen(ctx, failed)
		_, _ = m.changes.queue.Await(ctx, "") // the journal keeps the rest
	}
}

func (m *Mounted) unpublished(path string, err error) {
	m.log.Warn("cannot publish what was written to an open file", "path", path, "err", err)
}

// draft is the file that a node stands for, if this mount writes it or has written it.
func (n node) draft() *draft.File {
	if n.m.changes == nil {
		return nil
	}
	return n.m.changes.files.Number(int64(n.ino()))
}

// learnDraft takes note of what a file is that this mount writes.
func (n draftNode) learnDraft() {
	if last := n.last(); last != nil {
		info := last.Info
		now := n.f.Info()
		info.Length, info.Modified = now.Length, now.Modified
		n.learn(info, last.Asked, last.Learned)
	}
}

// repeated says that a request comes again because the process that read it died: it may have been carried out.
func repeated(header *gofuse.InHeader) bool { return header.Unique&resentBit != 0 }

// observer is what the mount's session talks to.
func (m *view) observer() client.Observer {
	if m.opts.ReadOnly {
		return m.invalidator
	}
	return writingObserver{m.invalidator}
}

// writingObserver is that of a mount that takes writes. It publishes them early if another host's change has to come after them.
type writingObserver struct{ *invalidator }

// Yield implements [client.Holder].
func (o writingObserver) Yield(ctx context.Context, d client.Demand) (declined bool) {
	o.m.sharePages(ctx, d)
	f := o.m.changes.files.Version(d.File)
	if f == nil {
		return false
	}
	declined, err := f.Yield(ctx, d)
	if err != nil {
		o.m.unpublished(f.Published().Path, err)
	}
	return declined
}

// The masters refuse a new file at once if its source is known to refuse writes, or if it has none. Of a file that exists they would hear only at
// its close, whose error a shell ignores. So the open for writing asks them.

const (
	// trustedFor is how long a mount asks no more about a source of which the masters have no doubt.
	trustedFor = 5 * time.Second
	// refusalWait bounds the question. Masters that are away say no at the close, if at all.
	refusalWait = 2 * time.Second
)

// trustedSources has, by the id of a source, until when it is not asked about.
type trustedSources struct{ until sync.Map }

// check returns EACCES if the source of a file is known to refuse a write of it, and EROFS if no source would get that.
func (t *trustedSources) check(ctx context.Context, n node) error {
	last := n.last()
	if last == nil || n.m.opts.WriteType == client.MustCache {
		return nil
	}
	if until, found := t.until.Load(last.Info.MountID); found && time.Now().Before(until.(time.Time)) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, refusalWait)
	defer cancel()
	doubted, err := n.m.changes.fs.CheckWrite(ctx, n.path())
	if errnoOf(err) == syscall.EACCES && doubted || errnoOf(err) == syscall.EROFS {
		return err
	}
	if !doubted && last.Info.MountID != 0 { // outside all sources the answer depends on the directory
		t.until.Store(last.Info.MountID, time.Now().Add(trustedFor))
	}
	return nil
}

package fuse

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"path"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unicode/utf8"

	"goosefs/fuse/draft"
	"goosefs/fuse/names"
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
	if n.learnDraft(f); m.pushes.of(n.id).pages < f.Foreign() {
		m.notifier.attributes(n.id, syscall.S_IFREG)
		go n.showLast() // the kernel may hold back the writing of pages until the request has its answer
	}
}

// outdateName makes the name of a file unknown whose bytes have changed, and returns its path.
func (n node) outdateName() (at string) {
	n.m.changes.outdating.begun.Add(1)
	defer n.m.changes.outdating.ended.Add(1)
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
func (n node) learnDraft(f *draft.File) {
	if last := n.last(); last != nil {
		info := last.Info
		now := f.Info()
		info.Length, info.Modified = now.Length, now.Modified
		n.learn(info, last.Asked, last.Learned)
	}
}

// changeable is the directory of a name that is to be changed, or why that cannot be.
func (s *fileSystem) changeable(dir uint64, name string, thread uint32) (node, syscall.Errno) {
	switch {
	case s.m.changes == nil:
		return node{}, syscall.EROFS
	case len(name) > nameMax:
		return node{}, syscall.ENAMETOOLONG
	case !utf8.ValidString(name): // no call to the masters can carry it
		return node{}, syscall.EINVAL
	}
	n := node{s.m, dir}
	return n, n.sendBack(thread)
}

// changed notes that this mount has changed a name in directory n.
func (n node) changed(at string) {
	n.m.names.Invalidate(at)
	n.m.pushes.note(n.id, n.m.trust.tick(), false)
}

// refuseChange answers a change of a name in directory n that has failed. It may have happened, and nothing is pushed about that.
func (n node) refuseChange(op string, thread uint32, at string, err error) syscall.Errno {
	if at != "" {
		n.changed(at)
	}
	return n.again(thread, n.m.failed(op, at, err), err == syscall.ESTALE)
}

// created notes that this mount has made a file or a directory in directory n.
func (n node) created(at string, when time.Time) {
	n.m.names.Touch(at)
	n.modified(path.Dir(at), when)
}

// removed notes that this mount has taken a name from a file in directory n. A listing under way may still show that.
func (n node) removed(at string, when time.Time) {
	n.modified(path.Dir(at), when)
	n.m.pushes.noteNames(n.id, n.m.trust.tick())
}

// modified notes the time that directory n, at a path, has from a change of its names by this mount. The masters push nothing about that, and
// need not be asked what the directory is now: the kernel wants to know before each new file.
func (n node) modified(at string, when time.Time) {
	last := n.lastEntry()
	n.m.names.Touch(at)
	n.retime(last, when)
}

// retime is [node.modified] for a change that the table has. last is the directory's entry from before.
func (n node) retime(last *names.Entry, when time.Time) {
	n.m.listings.forgotten(map[uint64]bool{n.id: true})
	if last != nil {
		info := last.Info
		info.StampNames(when)
		n.learn(info, last.Asked, last.Learned)
	}
}

// removing makes a call that takes its name from a path in directory n, and tells the table.
func (n node) removing(at string, call func() error) error {
	question := n.m.names.Ask(at)
	defer question.End()
	err := call()
	if err == nil {
		question.Removed(n.ino())
	}
	return err
}

// tellNew tells the kernel of what was just made at a path.
func (n node) tellNew(ctx context.Context, at, name string, caller gofuse.Caller, mode uint32, out *gofuse.EntryOut) syscall.Errno {
	n.changed(at)
	asked := n.m.trust.now()
	info, _, err := n.statName(ctx, name)
	if err != nil {
		return n.refuse("stat", caller.Pid, err)
	}
	info, asked = n.owned(ctx, name, info, asked, caller, mode)
	return n.tell(info, name, asked, time.Now(), out)
}

// ownerFor is the owner and the group of what a caller makes in directory n. Empty is what the masters choose.
func (n node) ownerFor(caller gofuse.Caller) (owner, group string) {
	if !n.m.owners.isDefault(caller.Uid, caller.Gid) {
		owner, group = n.m.owners.names(caller.Uid, caller.Gid)
	}
	if dir := n.last(); dir != nil && dir.Info.Mode&syscall.S_ISGID != 0 {
		group = dir.Info.Group
	}
	return owner, group
}

// owned gives what was made in directory n to who made it, where that is another than the user of the mount and the masters allow it. It
// has the mode that was asked for, which masters take for none if it is 0. A directory with the set-group-ID bit hands on its group, and
// to directories the bit. It takes and returns what the file is as of a moment.
func (n node) owned(ctx context.Context, name string, info client.Info, asked moment, caller gofuse.Caller, mode uint32) (client.Info, moment) {
	var change client.Attributes
	owner, group := n.ownerFor(caller)
	if owner, group = cmp.Or(owner, info.Owner), cmp.Or(group, info.Group); owner != info.Owner || group != info.Group {
		change.Owner, change.Group = &owner, &group
	}
	if dir := n.last(); info.Dir && dir != nil {
		mode |= dir.Info.Mode & syscall.S_ISGID
	}
	if mode != 0 {
		mode = mode&^0o777 | info.Mode&0o777 // an access control list may have its say in these
	}
	if typeOf(info) != syscall.S_IFLNK && info.Mode != mode {
		change.Mode = &mode
	}
	if change == (client.Attributes{}) {
		return info, asked
	}
	var after names.Entry
	at, err := n.byName(ctx, name, func(ctx context.Context, at string) (err error) {
		after, err = n.m.changeAttributes(ctx, at, change)
		return err
	})
	if errno := errnoOf(err); errno != syscall.EPERM && errno != syscall.EACCES {
		n.m.pushes.noteNames(n.id, after.Asked) // a listing under way may have it as it was made
	}
	if err != nil {
		n.m.log.Debug("cannot set the owner and mode of a new file", "path", at, "err", err)
		return info, asked
	}
	if after.Info.ID != 0 && inoOf(after.Info) == inoOf(info) {
		return after.Info, after.Asked
	}
	if change.Owner != nil {
		info.Owner, info.Group = *change.Owner, *change.Group
	}
	if change.Mode != nil {
		info.Mode = mode
	}
	return info, asked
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

// checkSource returns EACCES if the source of a file is known to refuse a write of it, and EROFS if no source would get that.
func (n node) checkSource(ctx context.Context) error {
	c, last := n.m.changes, n.last()
	if last == nil || n.m.opts.WriteType == client.MustCache {
		return nil
	}
	if until, found := c.trusted.until.Load(last.Info.MountID); found && time.Now().Before(until.(time.Time)) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, refusalWait)
	defer cancel()
	doubted, err := c.fs.CheckWrite(ctx, n.path())
	if errnoOf(err) == syscall.EACCES && doubted || errnoOf(err) == syscall.EROFS {
		return err
	}
	if !doubted && last.Info.MountID != 0 { // outside all sources the answer depends on the directory
		c.trusted.until.Store(last.Info.MountID, time.Now().Add(trustedFor))
	}
	return nil
}

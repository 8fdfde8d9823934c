package fuse

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"syscall"
	"time"

	"goosefs/fuse/names"
	"goosefs/fuse/queue"
	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/history"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// Each change is first offered to [queue.Holder], which keeps the table of names up to date for those that it takes. This file has what
// the requests share for that, and keeps the nodes in step.

// newQueue orders the view's client behind a new queue.
func (m *view) newQueue(fs *client.FS) (*queue.Queue, *queue.Holder) {
	o := queue.Options{
		Dir: m.queueDir(), Writes: m.opts.WriteType, Log: m.log, AnnounceAfter: m.opts.AnnounceAfter,
		Subscribe: func(ctx context.Context, dir string) error { return m.session.SubscribeTree(ctx, dir) },
		CatchUp:   func(ctx context.Context) { m.session.Sync(ctx) },
		History: func(ctx context.Context) (history.Name, error) {
			err := m.learnHistory(ctx)
			return m.binding.Name(), err
		},
		Undo: m.undo, Parked: func(p queue.Parked) { m.reportParked(p.Reports()) },
	}
	if m.opts.LazySync {
		o.Policy = queue.Lazy
	} else if m.opts.QueueDir != "" {
		o.Policy = queue.Synced
	}
	q := queue.New(fs, o)
	return q, &queue.Holder{Table: m.names, Queue: q, Reserve: fs.Reserve, Tick: m.trust.tick, Believes: m.believesComplete}
}

// undo makes the mount and the kernel forget changes that have not happened.
func (m *view) undo(paths []string) {
	var withParents []string
	for _, p := range paths {
		withParents = append(withParents, p, path.Dir(p))
	}
	m.invalidator.forget(withParents, nil, false)
}

// reportParked has fs flush and status name what is parked. The view itself may have ended with its history.
func (m *view) reportParked(p wire.Parked) {
	ledger := cmp.Or(m.views.current.Load(), m).session.Dropped()
	ledger.Report(p, m.opts.Root)
	ledger.Deliver()
}

// reportParkedEarlier does so for what earlier mounts have parked, until a user accepts the loss. Other clusters may share the drafts folder.
func (m *view) reportParkedEarlier() {
	if m.changes == nil && m.opts.QueueDir == "" {
		return
	}
	var all []wire.Parked
	for _, dir := range slices.Compact([]string{m.queueDir(), m.draftsFolder()}) {
		all = append(all, slices.DeleteFunc(wire.Unaccepted(dir), func(p wire.Parked) bool {
			return dir != m.opts.QueueDir && p.Cluster != "" && p.Cluster != m.binding.Name().Cluster()
		})...)
	}
	for _, p := range all {
		m.session.Dropped().Report(p, m.opts.Root)
	}
}

// closeQueue gives the masters all changes and trees, if they answer soon.
func (m *view) closeQueue() {
	if m.changes == nil {
		return
	}
	ctx, stop := context.WithTimeout(context.Background(), publishWait)
	defer stop()
	if err := m.changes.queue.Close(ctx); err != nil {
		m.log.Error("the masters lack queued changes", "at", m.at.point, "folder", m.queueDir(), "err", err)
	}
}

// queueDir may be a temporary folder: only the queue in a QueueDir has to outlive its host.
func (m *view) queueDir() string { return cmp.Or(m.opts.QueueDir, m.opts.DraftDir, os.TempDir()) }

// unsentError is for a mount that has ended. Whoever has given it a QueueDir replays that.
func (m *view) unsentError() error {
	if m.changes == nil || m.abandoned.Load() || m.opts.QueueDir != "" {
		return nil
	}
	if n := m.changes.queue.Unsent(); n > 0 {
		return fmt.Errorf("%w: %d in %s", queue.ErrUnsent, n, m.queueDir())
	}
	return nil
}

// fills reports whether a directory is in a tree that the mount is filling with files.
func (c *changes) fills(dir string) bool {
	_, filling := c.queue.Holds(dir)
	return filling
}

// queueable returns a name in directory n for the holder, and reports whether that may take a request to change it. header may be nil.
func (n dirNode) queueable(header *gofuse.InHeader, name string) (queue.HeldName, bool) {
	if n.m.changes == nil || header != nil && repeated(header) { // the masters know whether it has been carried out
		return queue.HeldName{}, false
	}
	at, last := queue.HeldName{In: n.asDir(), Name: name}, n.lastEntry()
	if _, exclusive := n.m.names.Exclusive(at.In); !exclusive || last == nil {
		return at, false
	}
	if at.Dir = last.Info; last.Asked < n.forgotten() {
		at.Dir.Owner = ""
	}
	if n.m.names.Find(at.In, name).State == names.Unknown {
		n.restore(at)
	}
	return at, true
}

// restore gives the table an entry that only its node has, as after a change by a call. Under a grant no other host's change can cross that.
func (n dirNode) restore(at queue.HeldName) {
	if held, _ := n.m.changes.queue.Holds(at.In.Path); !held {
		return
	}
	question := n.m.names.Ask(at.Path())
	defer question.End()
	if _, last, left := n.knownChild(at.Name); left > 0 && n.m.trust.confirmed(last.Asked) {
		e := *last
		e.Info.Path = at.Path()
		question.Found(at.In.Number, e)
	}
}

// closedChild returns the number of what has a name in directory n, or 0, and reports whether no program here has that open.
func (n dirNode) closedChild(name string) (number int64, closed bool) {
	known, ok := n.m.nodes.child(n.id, name)
	if !ok {
		return 0, true
	}
	child := node{n.m, known.node}
	return child.number(), !child.isOpen()
}

// withDraft returns an entry of the table with what this mount has written to the file.
func (n node) withDraft(info client.Info) client.Info {
	f := n.draft()
	if f == nil {
		return info
	}
	if published := f.Published(); published.ID == info.ID { // so that it has the new path
		published.Path = info.Path
		f.Observe(published)
	}
	return f.Stat(info)
}

// queueNew has make add a name to directory n through the queue, and reports whether that has taken the change.
func (n dirNode) queueNew(header *gofuse.InHeader, op, name string, mode uint32, out *gofuse.EntryOut,
	make func(queue.HeldName, queue.NewEntry) (names.Entry, error),
) (errno syscall.Errno, queued bool) {
	at, ok := n.queueable(header, name)
	if !ok {
		return 0, false
	}
	as := queue.NewEntry{Mode: mode}
	as.Owner, as.Group = n.ownerFor(header.Caller)
	e, err := make(at, as)
	if err != nil {
		return n.refuseQueued(op, header.Pid, err, at)
	}
	n.retime(n.lastEntry(), e.Info.Created)
	return n.tellAsOf(e, name, e.Asked, out), true
}

// removedInTable is [dirNode.removed] for a change that the table has.
func (n dirNode) removedInTable(when time.Time) {
	n.retime(n.lastEntry(), when)
	n.m.pushes.noteNames(n.id, n.m.trust.tick())
}

// refuseQueued answers a change of names in directory n that the holder has not made, and reports whether it had taken it. Then it may
// still happen.
func (n dirNode) refuseQueued(op string, thread uint32, err error, changed ...queue.HeldName) (errno syscall.Errno, queued bool) {
	if err == queue.ErrNotQueued {
		return 0, false
	}
	for _, at := range changed {
		n.m.undo([]string{at.Path()})
	}
	return n.refuseChange(op, thread, changed[0].Path(), err), true
}

// queuedFiles is the queue as drafts use it.
type queuedFiles struct {
	*queue.Queue
	m *view
}

// Publish implements [draft.Queue].
func (q queuedFiles) Publish(ctx context.Context, p client.Publication) (client.Info, bool, error) {
	dir, name, known := q.m.find(p.Path)
	if dir == 0 {
		return client.Info{}, false, nil
	}
	at, ok := q.m.dir(dir).queueable(nil, name)
	if !ok || at.Path() != p.Path || p.Over == client.OverNothing && p.Directory != at.Dir.ID {
		return client.Info{}, false, nil
	}
	info, err := q.m.changes.holder.Publish(ctx, at, p)
	if err == queue.ErrNotQueued {
		return info, false, nil
	}
	file := node{q.m, known.node}
	if last := file.lastEntry(); err == nil && len(p.Content) > 0 && last != nil {
		now := last.Info
		now.Length, now.Percent = info.Length, info.Percent
		now.Modified, now.Accessed, now.Changed = info.Modified, info.Accessed, info.Changed
		file.learn(now, last.Asked, last.Learned)
	}
	return info, true, err
}

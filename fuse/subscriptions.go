package fuse

import (
	"context"
	"iter"

	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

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
	}
	if m.changes != nil && m.changes.queue != nil {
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

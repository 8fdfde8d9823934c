package fuse

import (
	"context"
	"time"

	"goosefs/client"

	"golang.org/x/sync/errgroup"
)

// An older program called a node after the version that it found first. The masters know the file by another number, which they name in
// pushes and demands. A draft joins the two, so that such a file is followed like any other. A read-only mount has no drafts, and
// passthrough cannot follow.

// identifyWait bounds the time for which the takeover from such a process waits for the masters.
const identifyWait = 2 * time.Second

// identifyOpen asks for the numbers of the open files, before a lookup can give one of them a second node. If the masters are away, that is
// done when they are back.
func (m *view) identifyOpen(ctx context.Context) {
	runFor(ctx, identifyWait, func() {
		var all errgroup.Group
		all.SetLimit(followsAtOnce)
		for _, id := range m.openNodes.all() {
			all.Go(func() error { _, err := node{m, id}.find(ctx); return err })
		}
		_ = all.Wait()
	})
}

// find asks the masters for a node by its number.
func (n node) find(ctx context.Context) (client.Info, error) {
	if f := n.draft(); f != nil {
		if err := f.Identify(ctx); err != nil {
			return client.Info{}, err
		}
	}
	info, err := n.m.sharer.Find(ctx, n.number())
	if number := info.FileNumber(); err == nil && number != int64(n.ino()) && n.isOpen() {
		if n.m.changes != nil && !n.m.open.passed(n.id) && !n.m.nodeOf(number).isOpen() {
			n.m.changes.files.Alias(int64(n.ino()), info)
		}
		n.holdAs(ctx, number)
	}
	return info, err
}

// isTwin says whether another node stands for the file that this mount shows so. Only that one hears of this mount's writes, so this one
// must not be found by the name again.
func (n node) isTwin(shown client.Info) bool {
	return n.m.changes != nil && !shown.Dir && inoOf(shown) != n.ino()
}

// holdAs has the cluster keep the bytes of an open node that was held by another number.
func (n node) holdAs(ctx context.Context, number int64) {
	t := &n.m.openNodes
	t.mu.Lock()
	o := t.nodes[n.id]
	held := o == nil || o.number == number || o.renumbered == number
	if t.mu.Unlock(); held {
		return
	}
	n.m.session.Open(ctx, number, nil)
	n.m.registerWriter(number)
	t.mu.Lock()
	if t.nodes[n.id] == o {
		number, o.renumbered = o.renumbered, number
	}
	if t.mu.Unlock(); number != 0 {
		n.m.session.Close(number)
	}
}

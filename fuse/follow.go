package fuse

import (
	"context"
	"errors"
	"path"
	"strings"
	"syscall"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/client"
	"goosefs/internal/host"
)

// A node is a file, whatever its name and version are. What others do to a file that is open here, or to a directory, is followed: the
// mount asks for it by its number, and has the kernel drop the pages of an earlier revision.

// leased says whether the masters are there. Calls on open files do not wait for masters that are away, but see [view.awaitLease].
func (m *view) leased() bool { return m.session.Leased() }

// leaderWait is for how long after the loss of its lease a mount expects another leader, and leaderPoll how often it looks.
const leaderWait, leaderPoll = 10 * time.Second, 20 * time.Millisecond

// awaitLease waits for the masters as long as they are needed, unless they have been away for long.
func (m *view) awaitLease(ctx context.Context, needed func() bool) {
	for !m.session.Leased() && m.session.LeasedWithin(leaderWait) && needed() && ctx.Err() == nil {
		time.Sleep(leaderPoll)
	}
}

// number is what the masters know the file by.
func (n node) number() int64 {
	if f := n.draft(); f != nil {
		return f.Published().FileNumber()
	}
	return int64(n.ino())
}

// nodeOf is the node of a file that the masters name.
func (m *view) nodeOf(number int64) node {
	if m.changes != nil {
		if f := m.changes.files.Version(number); f != nil {
			number = f.Number()
		}
	}
	return node{m, m.inodes.identity(uint64(number))}
}

// shown is what the tree would say of a file that the masters have described.
func (m *view) shown(info client.Info) client.Info {
	if m.changes != nil {
		info = m.changes.shown(info)
	}
	return info
}

// locateTries is how often the mount asks where a node is that is changed meanwhile.
const locateTries = 4

// locate asks what the node is and where, by its number. ESTALE says that it is gone.
func (n node) locate(ctx context.Context) (client.Info, error) {
	if !n.numbered() {
		return client.Info{}, syscall.ESTALE
	}
	for try := 1; ; try++ {
		asked, before := n.m.trust.now(), n.path()
		info, err := n.m.session.Lookup(ctx, before, func() (client.Info, error) { return n.find(ctx) })
		if errors.Is(err, syscall.ENOENT) && n.kind() == syscall.S_IFDIR {
			n.noteMove()
			n.m.nodes.unname(n.id) // or calls in it would reach the next directory of that name
		}
		if errors.Is(err, syscall.ENOENT) {
			err = syscall.ESTALE
		}
		if err != nil {
			return client.Info{}, err
		}
		info = n.m.shown(info)
		twin := n.isTwin(info)
		if info.Number = int64(n.ino()); twin {
			return info, nil
		}
		if n.path() != before && try < locateTries { // this mount has renamed it meanwhile, or removed it
			continue
		}
		n.moveTo(ctx, info)
		n.learn(info, asked, time.Now())
		return info, nil
	}
}

// find asks the masters for a node by its number. That is not the node's own if its draft has replaced another file.
func (n node) find(ctx context.Context) (client.Info, error) {
	info, err := n.m.tree.Find(ctx, n.number())
	if number := info.FileNumber(); err == nil && number != int64(n.ino()) && n.isOpen() {
		n.holdAs(ctx, number)
	}
	return info, err
}

// isTwin says whether another node stands for the file that this mount shows so. Only that one hears of this mount's writes, so this one
// must not be found by the name again.
func (n node) isTwin(shown client.Info) bool {
	return n.m.changes != nil && !shown.Dir && inoOf(shown) != n.ino()
}

// moveTo gives the node the name that it has by now, in directories of which the kernel may never have heard.
func (n node) moveTo(ctx context.Context, info client.Info) {
	m, at := n.m, n.path()
	if !info.Gone && at == info.Path {
		return
	}
	if info.Dir {
		n.noteMove()
	}
	if !m.shows(info) {
		m.nodes.unname(n.id)
		return
	}
	dir, at := m.root(), m.opts.Root
	for name := range strings.SplitSeq(strings.TrimPrefix(path.Dir(info.Path)[len(at):], "/"), "/") {
		if name == "" {
			break
		}
		at = names.Child(at, name)
		above, err := m.tree.Stat(ctx, at, client.StatOptions{})
		if err != nil || !above.Dir { // it has been moved again
			m.nodes.unname(n.id)
			return
		}
		next := dir.child(name, above)
		m.nodes.place(dir.id, name, next.id, syscall.S_IFDIR)
		dir = dirNode{next}
	}
	if !info.Dir && !m.kept.offer().Has(host.ExpireOnly) {
		m.invalidator.placed.Store(dirEntry{dir.id, path.Base(info.Path)}, true)
	}
	m.nodes.place(dir.id, path.Base(info.Path), n.id, 0)
}

// wherever is [node.current] for a node that stays what it is if its name goes: a directory, or a file that is open.
func (n node) wherever(ctx context.Context) (client.Info, time.Duration, error) {
	if last, left := n.cached(); left > 0 {
		return last.Info, left, nil
	}
	info, left, err := n.current(ctx)
	if err != syscall.ESTALE {
		return info, left, err
	}
	info, err = n.locate(ctx)
	_, left = n.cached()
	return info, max(left, 0), err
}

// outlivesName says whether a thread's request is about the node itself, not about a name that may mean another one by now.
func (n node) outlivesName(thread uint32) bool {
	return n.isOpen() || n.kind() == syscall.S_IFDIR || n.retried(thread)
}

// show is called before the kernel is told what a file is, and gives what it is to be told. It has those who have the file open read that
// version, and the kernel drop the pages of another. It must not be called for a request during which the kernel holds pages or writes back.
func (n node) show(info client.Info) client.Info {
	o := n.opened()
	if o == nil && n.m.withoutOpen() && info.Revision > 0 {
		o = &n.m.readers.any
	}
	if o == nil {
		return info // its pages are looked at when it is opened
	}
	return *n.showOpen(o, new(info))
}

// showOpen is show of an open node. It keeps info, and does not change it.
func (n node) showOpen(o *openNode, info *client.Info) *client.Info {
	o.following.Lock()
	defer o.following.Unlock()
	if known := o.version.Load(); known != nil && known.Revision > info.Revision && n.draft() == nil { // as from a listing under way
		info = known
	}
	changed, length, f := info.Revision, info.Length, n.draft()
	if f != nil {
		changed = f.Foreign()
		length = f.Info().Length
	}
	outdated := n.m.pushes.of(n.id).pages < changed
	if outdated && n.m.open.passed(n.id) { // the kernel reads the old bytes by itself, until they are closed
		n.m.inodes.giveUp(n.id)
	}
	if !n.m.inodes.current(n.id) && f == nil {
		if old := o.version.Load(); old != nil {
			info = new(*info)
			info.Length, info.Modified, info.Changed = old.Length, old.Modified, old.Changed
		}
		return info
	}
	first := o.version.Load() == nil && f == nil // so nothing is being written
	if o != &n.m.readers.any {
		o.use(info, false)
	}
	if o.misplaced.Swap(false) || outdated {
		if !first {
			o.refills.dropping(0)
		}
		n.m.notifier.pages(n.id)
		n.m.pushes.notePages(n.id, changed)
		n.lengthen(o, length)
		n.dropPagesLater(o)
	} else if f != nil && f.Lags() { // the next read or stat has it catch up
		o.refills.dropping(0)
		n.m.notifier.pages(n.id)
	}
	return info
}

// showLast is show of what is known.
func (n node) showLast() {
	if last := n.last(); last != nil {
		n.show(last.Info)
	}
}

// showLatest is showLast for a caller that holds no pages, so that it can wait until the kernel has a shorter length too.
func (n node) showLatest() {
	n.showLast()
	n.opened().showShorter()
}

// certain says whether what is known of the node is sure to have all changes that have been answered.
func (n node) certain() bool {
	_, left := n.certainly()
	return left > 0
}

// certainly is [node.cached] for an answer that must have all of them.
func (n node) certainly() (last *names.Entry, left time.Duration) {
	if last, left = n.cached(); left > 0 && !n.m.trust.confirmed(last.Asked) {
		left = 0
	}
	return last, left
}

// catchUp has programs see all that others have written to an open file.
func (n node) catchUp(ctx context.Context) error {
	if !n.certain() {
		if _, err := n.locate(ctx); err != nil && err != syscall.ESTALE {
			return err
		}
	}
	if f := n.draft(); f != nil {
		if err := f.CatchUp(ctx); err != nil {
			return err
		}
	}
	n.showLatest()
	return nil
}

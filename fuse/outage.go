package fuse

import (
	"context"
	"io/fs"
	"iter"
	"path"
	"sync"
	"syscall"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/client"
	"goosefs/ufs"
)

// outageAfter is how long a call has to find no leader before a mount does without one. An election takes a second or two.
const outageAfter = 3 * time.Second

// outageTree is the tree of a read-only mount that goes on while no master leads, for up to [Options.WithoutLeader].
//
// An outage begins when the stream of invalidations is lost and a probe then finds no leader. It ends when the stream is back or a
// master answers a probe, if only to refuse. Meanwhile Stat and List answer from the table of names, however old that is.
// Calls that are waiting for a leader when it begins are answered so, too. All else waits as ever.
//
// Such an answer must never count as confirmed. So [outageTree.streamBack] comes before [trust.alive]: whoever still sees the outage has
// dated its question before the new stream.
type outageTree struct {
	Tree
	m *view

	mu    sync.Mutex
	begun context.Context    // done during an outage; replaced at its end
	begin context.CancelFunc // of begun
	stop  context.CancelFunc // ends the probes; nil: the stream is up
}

func newOutageTree(m *view) *outageTree {
	t := &outageTree{Tree: m.tree, m: m}
	t.begun, t.begin = context.WithCancel(context.Background())
	return t
}

// streamLost begins the probes. t may be nil.
func (t *outageTree) streamLost() {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stop != nil {
		return
	}
	ctx, stop := context.WithTimeout(t.m.serving, t.m.opts.WithoutLeader)
	t.stop = stop
	t.m.running.Go(func() { t.probe(ctx) })
}

// streamBack is called for each message of the stream. t may be nil.
func (t *outageTree) streamBack() {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stop != nil {
		t.stop()
		t.stop = nil
		t.setLocked(false)
	}
}

// probe asks for a leader again and again, until the stream is back or the time is over.
func (t *outageTree) probe(ctx context.Context) {
	for ctx.Err() == nil {
		round, cancel := context.WithTimeout(ctx, outageAfter)
		_, err := t.Tree.Workers(round)
		<-round.Done()
		cancel()
		t.mu.Lock()
		if ctx.Err() != context.Canceled { // else the stream is back
			t.setLocked(ctx.Err() == nil && client.Leaderless(err))
		}
		t.mu.Unlock()
	}
}

func (t *outageTree) setLocked(outage bool) {
	switch was := t.begun.Err() != nil; {
	case outage && !was:
		t.m.log.Warn("no master leads: serving the names that this mount knows, which may be stale", "for_at_most", t.m.opts.WithoutLeader)
		t.begin()
	case was && !outage:
		t.m.log.Info("no longer serving names without a leader")
		t.begun, t.begin = context.WithCancel(context.Background())
	}
}

// outage returns a context that is done during an outage.
func (t *outageTree) outage() context.Context {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.begun
}

// untilOutage returns a context for a call to the masters that ends when an outage begins, if the answer is known by then.
func (t *outageTree) untilOutage(ctx context.Context, known func() bool) (call context.Context, end func()) {
	call, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(t.outage(), func() {
		if known() {
			cancel()
		}
	})
	return call, func() {
		stop()
		cancel()
	}
}

// Stat implements [Tree].
func (t *outageTree) Stat(ctx context.Context, at string, o client.StatOptions) (client.Info, error) {
	if o != (client.StatOptions{}) {
		return t.Tree.Stat(ctx, at, o)
	}
	for {
		switch info, absent, known := t.known(at); {
		case absent:
			return info, &fs.PathError{Op: "stat", Path: at, Err: syscall.ENOENT}
		case known:
			return info, nil
		}
		call, end := t.untilOutage(ctx, func() bool {
			_, _, known := t.known(at)
			return known
		})
		info, err := t.Tree.Stat(call, at, o)
		interrupted := err != nil && call.Err() != nil && ctx.Err() == nil
		end()
		if !interrupted {
			return info, err
		}
	}
}

// known is what the mount knows of a path during an outage.
func (t *outageTree) known(at string) (info client.Info, absent, known bool) {
	if t.outage().Err() == nil {
		return info, false, false
	}
	if _, _, found := t.m.find(at); found.node != 0 {
		n := node{t.m, found.node}
		if a := t.m.names.Entries.Find(n.id); a != nil && a.Info.Path == at && !a.Info.Gone && pushed(a.Info) && a.Asked >= t.voided(n, a.Info.Dir) {
			return a.Info, false, true
		}
	}
	dir, listed := t.listed(path.Dir(at))
	if !listed || at == "/" {
		return info, false, false
	}
	r := t.m.names.Find(dir, path.Base(at))
	known = r.State != names.Unknown
	return r.Info, known && r.State != names.Present, known
}

// voided is [node.forgotten], except that a change of a directory's entries does not count: no path through it would be known otherwise.
func (t *outageTree) voided(n node, dir bool) moment {
	if !dir {
		return n.forgotten()
	}
	return max(t.m.pushes.of(n.id).below, t.m.pushes.of(t.m.nodes.parent(n.id)).below)
}

// listed returns the directory at a path, and reports whether there is an outage and the table has all of its names.
func (t *outageTree) listed(at string) (names.Dir, bool) {
	if t.outage().Err() == nil {
		return names.Dir{}, false
	}
	_, _, found := t.m.find(at)
	dir := names.Dir{Path: at, Number: t.m.inodes.number(found.node)}
	level, _ := t.m.names.Level(dir)
	return dir, level >= names.Listed
}

// List implements [Tree]. A listing that an outage interrupts goes on behind its last name.
func (t *outageTree) List(ctx context.Context, at string, o client.StatOptions) iter.Seq2[client.Info, error] {
	if o != (client.StatOptions{}) {
		return t.Tree.List(ctx, at, o)
	}
	return func(yield func(client.Info, error) bool) {
		var cursor ufs.Cursor
		for t.listLive(ctx, at, &cursor, yield) && t.listKnown(ctx, at, &cursor, yield) {
		}
	}
}

// listKnown yields the table's entries behind a cursor. A name that has changed waits for a leader. It reports whether the outage has
// ended before the listing.
func (t *outageTree) listKnown(ctx context.Context, at string, cursor *ufs.Cursor, yield func(client.Info, error) bool) (interrupted bool) {
	dir, listed := t.listed(at)
	for ahead := cursor.Clone(); listed; {
		var page names.Page
		page, listed = t.m.names.Read(dir, &ahead, tablePage)
		if listed && len(page.Records) == 0 {
			return false
		}
		for _, r := range page.Records {
			var err error
			if r.State != names.Present {
				r.Info, err = t.Stat(ctx, names.Child(at, r.Info.Name), client.StatOptions{})
			}
			if err != nil && errnoOf(err) != syscall.ENOENT {
				yield(client.Info{}, err)
				return false
			}
			if err == nil && cursor.Admit(r.Info.Name) && !yield(r.Info, nil) {
				return false
			}
		}
	}
	return true
}

// listLive yields the leader's entries behind a cursor. It reports whether an outage has interrupted it.
func (t *outageTree) listLive(ctx context.Context, at string, cursor *ufs.Cursor, yield func(client.Info, error) bool) (interrupted bool) {
	known := func() bool {
		_, listed := t.listed(at)
		return listed
	}
	if known() {
		return true
	}
	call, end := t.untilOutage(ctx, known)
	defer end()
	for info, err := range t.Tree.List(call, at, client.StatOptions{}) {
		if err != nil && call.Err() != nil && ctx.Err() == nil {
			return true
		}
		if (err != nil || cursor.Admit(info.Name)) && !yield(info, err) {
			break
		}
	}
	return false
}

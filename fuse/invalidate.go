package fuse

import (
	"context"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/client"
)

// repeatAfter is how long after an invalidation the kernel is told again. An answer that was dated just before the first one
// may reach the kernel just after it.
const repeatAfter = time.Second

// invalidator takes what the masters push, and makes the mount and the kernel forget it. Marks are set at once. The kernel is told in stages,
// see tell_kernel.go: of attributes and pages first, and then of names, as that waits for requests that are under way.
type invalidator struct {
	m            *view
	nodes, names *stage
	expiries     *expiries

	// See [view.verify].
	doubts *stage
	placed sync.Map // of dirEntry: a file has been moved there, and the kernel may know another one by the name
}

// dirEntry is a name in a directory.
type dirEntry struct {
	dir  uint64
	name string
}

func newInvalidator(m *view) *invalidator {
	return &invalidator{m: m, nodes: newStage(), names: newStage(), doubts: newStage(), expiries: newExpiries(m.expire)}
}

// Changed implements [client.Observer].
func (f *invalidator) Changed(paths []string, files []int64, lost bool) {
	back := false
	if lost {
		f.m.log.Warn("lost the invalidation stream of the masters: attributes are refreshed every second")
		f.m.trust.lost()
		if f.m.changes != nil {
			f.m.changes.queue.RecallAll()
		}
		f.m.outage.streamLost()
	} else {
		f.m.outage.streamBack()
		if f.m.trust.down() {
			f.m.names.Invalidate("/") // only an outage had a use for it
		}
		back = f.m.trust.alive()
	}
	var nodes []uint64
	if back { // what is open may have changed meanwhile
		nodes = f.m.openNodes.all()
	}
	for _, number := range files {
		if n := f.m.nodeOf(number); n.kind() != 0 {
			nodes = append(nodes, n.id)
		}
	}
	if len(paths)+len(nodes) > 0 || lost {
		f.m.stats.forgotten.Add(int64(len(paths)))
		f.forget(paths, nodes, lost)
	}
}

// forget makes the mount forget paths and nodes now, and the kernel soon: those, or all that it knows.
func (f *invalidator) forget(paths []string, nodes []uint64, all bool) {
	paths, parents := withoutParents(paths)
	for _, dir := range parents {
		f.m.names.Touch(dir) // it has another time
	}
	for _, p := range paths { // before the push has a date: who found a listing earlier has a node that will be marked
		f.m.names.Invalidate(p)
	}
	at := f.m.trust.tick()
	for _, p := range paths {
		f.m.mark(p, at, true)
	}
	for _, dir := range parents {
		f.m.mark(dir, at, false)
	}
	for _, node := range nodes {
		f.m.pushes.note(node, at, false)
	}
	f.nodes.add(batch{paths, nodes, all})
}

// withoutParents takes out the directories that directly follow one of their entries. Their other entries are what they were: to
// forget those, too, would make each new file cost as much as its directory is large.
func withoutParents(paths []string) (changed, parents []string) {
	for i, p := range paths {
		if i > 0 && p == path.Dir(paths[i-1]) {
			parents = append(parents, p)
		} else {
			changed = append(changed, p)
		}
	}
	return changed, parents
}

// find walks to the node of path as far as the kernel knows it: dir is its directory, 0 if that is not known or it is the root. What
// is above the shown root stands for the root.
func (m *view) find(p string) (dir uint64, name string, known knownNode) {
	p = path.Clean("/" + p)
	below, ok := strings.CutPrefix(p, strings.TrimSuffix(m.opts.Root, "/")+"/")
	known, _ = m.nodes.get(rootIno)
	switch {
	case p == m.opts.Root || !ok && (p == "/" || strings.HasPrefix(m.opts.Root, p+"/")):
		return 0, "", known
	case !ok:
		return 0, "", knownNode{}
	}
	for part := range strings.SplitSeq(below, "/") {
		if dir = known.node; dir == 0 {
			return 0, "", knownNode{}
		}
		name = part
		known, _ = m.nodes.child(dir, name)
	}
	return dir, name, known
}

// mark notes that what is known of path was forgotten at a moment. Its directory changed with it: names in it came or
// went, or mean something else. below says that what is in it changed, too.
func (m *view) mark(p string, at moment, below bool) {
	dir, name, known := m.find(p)
	if dir != 0 {
		m.pushes.note(dir, at, false)
		known, _ = m.nodes.child(dir, name) // whoever tells of it from now on sees the mark of the directory
	}
	if known.node != 0 {
		m.pushes.note(known.node, at, below && known.kind == syscall.S_IFDIR)
	}
}

// pushes has the moments of the last pushes about nodes that the kernel knows. What was asked before them is not to be believed.
type pushes struct{ lockedMap[uint64, push] }

type push struct {
	self  moment // about the node; for a directory also about something in it
	below moment // about all that is in the directory
	names moment // like self, but what is known of the directory itself holds: this mount has changed an entry of it
	pages int64  // the kernel has none of a file from before this revision; -1: it may have wrong ones

	cuts      uint32    // how often a file has become shorter
	shortened lengthNow // at which the kernel was last seen to have no greater length
}

func (p *pushes) note(node uint64, at moment, below bool) {
	p.change(node, func(last *push) {
		if last.self = max(last.self, at); below {
			last.below = max(last.below, at)
		}
	})
}

func (p *pushes) noteNames(dir uint64, at moment) {
	p.change(dir, func(last *push) { last.names = max(last.names, at) })
}

func (p *pushes) notePages(node uint64, revision int64) {
	p.change(node, func(last *push) { last.pages = revision })
}

func (p *pushes) noteCut(node uint64) { p.change(node, func(last *push) { last.cuts++ }) }

func (p *pushes) noteShortened(node uint64, at lengthNow) {
	p.change(node, func(last *push) { last.shortened = at })
}

// entries is the moment of the last change of something in a directory.
func (p push) entries() moment { return max(p.self, p.names) }

// A kernel without expire-only can only be told to drop a name. That shows its file as "(deleted)", and detaches what is mounted on it. So
// there the mount asks the masters, and drops only names that have changed. It does so at once for a path that was pushed. Names that are
// only in doubt, such as all after a lost stream, follow in the background. Meanwhile the kernel asks for their attributes at each use, and
// gets ESTALE for a file that has lost its name and is not open.

// verifyPause is the budget of the background: one name in so long.
const verifyPause = 2 * time.Millisecond

// expire makes the kernel forget a name, if that may have changed.
func (m *view) expire(dir uint64, name string) {
	if m.notifier.expires() {
		m.notifier.expire(dir, name)
		return
	}
	known, ok := m.nodes.child(dir, name)
	if !ok { // its first lookup may be under way. A notice about any name waits for that
		m.notifier.drop(dir, ".")
		known, ok = m.nodes.child(dir, name)
	}
	_, placed := m.invalidator.placed.LoadAndDelete(dirEntry{dir, name})
	if at := (node{m, dir}).path(); ok && !placed && at != "" && m.inodes.current(known.node) {
		ctx, stop := context.WithTimeout(m.serving, settleWait)
		defer stop()
		switch info, err := m.tree.Stat(ctx, names.Child(at, name), client.StatOptions{MaxAge: -1}); {
		case err == nil && inoOf(info) == m.inodes.number(known.node):
			return
		case err != nil && errnoOf(err) != syscall.ENOENT && (ctx.Err() != nil || !m.leased()):
			m.doubt(dir, name, nil)
			return
		}
	}
	m.notifier.drop(dir, name)
}

// doubt is for one of many names, of which few have changed. It calls expire only if that is cheap.
func (m *view) doubt(dir uint64, name string, expire func(dir uint64, name string)) {
	if m.notifier.expires() {
		expire(dir, name)
	} else if at := (node{m, dir}).path(); at != "" {
		m.invalidator.doubts.add(batch{paths: []string{names.Child(at, name)}})
	}
}

// verify checks names that are in doubt. It waits while the stream is down, because they may change until it is back.
func (m *view) verify(b batch) {
	for _, p := range b.paths {
		for time.Sleep(verifyPause); m.serving.Err() == nil && !m.trust.confirmed(m.trust.now()); {
			time.Sleep(forgetEvery)
		}
		if m.serving.Err() != nil {
			return
		}
		if dir, name, _ := m.find(p); dir != 0 {
			m.expire(dir, name)
		}
	}
}

// unconfirmed is how long an answer is believed that no stream of invalidations stands behind.
const unconfirmed = time.Second

// moment dates questions and invalidations.
type moment = names.Moment

// trust says which answers the stream of invalidations stands behind.
type trust struct {
	clock  atomic.Uint64 // the present moment; advanced by every invalidation
	since  atomic.Uint64 // the moment since which the stream lives; 0 while it is down
	leased func() bool   // whether the masters still wait for this mount
}

// now dates a question that is about to be asked.
func (t *trust) now() moment { return moment(t.clock.Load()) }

// tick begins a new moment, for an invalidation.
func (t *trust) tick() moment { return moment(t.clock.Add(1)) }

// alive notes that the stream lives, and says whether that is new. Answers from before stay unconfirmed: nobody watched over them.
func (t *trust) alive() (back bool) {
	return t.since.Load() == 0 && t.since.CompareAndSwap(0, uint64(t.tick()))
}

// down reports whether there is no stream.
func (t *trust) down() bool { return t.since.Load() == 0 }

// lost notes that the stream broke: from now on nothing is confirmed.
func (t *trust) lost() { t.since.Store(0) }

// confirmed says if the stream stands behind an answer to a question asked at the moment asked.
func (t *trust) confirmed(asked moment) bool {
	since := t.since.Load()
	return since != 0 && asked >= moment(since) && (t.leased == nil || t.leased())
}

// pushed says if the masters push what is to be known of something: of what is in a consistent namespace the source
// itself is to be asked, which pushes nothing.
func pushed(info client.Info) bool { return !info.ReadPolicy.Consistent() }

// remaining is how much longer an answer may be believed: long in all if it is confirmed, a second otherwise, and
// never longer than long. Not above zero: it has to be asked for again.
func remaining(long, age time.Duration, confirmed bool) time.Duration {
	if !confirmed {
		long = min(long, unconfirmed)
	}
	return long - age
}

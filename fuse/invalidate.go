package fuse

import (
	"context"
	"path"
	"strings"
	"sync"
	"syscall"
	"time"
)

// repeatAfter is how long after an invalidation the kernel is told again. An answer that was dated just before the first one
// may reach the kernel just after it.
const repeatAfter = time.Second

// invalidator takes what Watch pushes and makes the mount and the kernel forget it. Marks are set at once, on Watch's
// goroutine; the kernel is told by a goroutine of our own, as telling it waits for requests that are under way.
type invalidator struct {
	m    *Mounted
	wake chan struct{} // holds one

	mu struct {
		sync.Mutex
		paths map[string]bool // to be told
		all   bool            // everything is
	}
}

func newInvalidator(m *Mounted) *invalidator {
	f := &invalidator{m: m, wake: make(chan struct{}, 1)}
	f.mu.paths = make(map[string]bool)
	return f
}

// changed is what Watch calls.
func (f *invalidator) changed(paths []string, lost bool) {
	if lost {
		f.m.log.Warn("lost the invalidation stream of the masters: attributes are refreshed every second")
		f.m.trust.lost()
		f.m.dirs.clear()
	} else {
		f.m.trust.alive()
	}
	if len(paths) == 0 && !lost {
		return
	}
	f.m.stats.forgotten.Add(int64(len(paths)))
	f.forget(paths, lost)
}

// forget makes the mount forget paths now, and the kernel soon: those, or all that it knows.
func (f *invalidator) forget(paths []string, all bool) {
	paths, parents := withoutParents(paths)
	for _, dir := range parents {
		f.m.dirs.forgetListing(path.Dir(dir)) // which has its time
	}
	for _, p := range paths { // before the push has a date: who found a listing earlier has a node that will be marked
		f.m.dirs.forget(p)
	}
	at := f.m.trust.tick()
	for _, p := range paths {
		f.m.mark(p, at, true)
	}
	for _, dir := range parents {
		f.m.mark(dir, at, false)
	}
	f.mu.Lock()
	f.mu.all = f.mu.all || all
	for _, p := range paths {
		f.mu.paths[p] = true
	}
	f.mu.Unlock()
	select {
	case f.wake <- struct{}{}:
	default:
	}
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

// run tells the kernel, until ctx ends.
func (f *invalidator) run(ctx context.Context) {
	var again map[string]bool
	var due <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.wake:
			f.mu.Lock()
			paths, all := f.mu.paths, f.mu.all
			f.mu.paths, f.mu.all = make(map[string]bool), false
			f.mu.Unlock()
			if all {
				f.m.notifyAll()
			}
			f.notify(paths)
			if f.m.locks != nil {
				f.m.locks.fences.pass(paths)
			}
			if again == nil {
				again, due = paths, time.After(repeatAfter)
				continue
			}
			for p := range paths { // told with the others, a little early: they wait a second from the first
				again[p] = true
			}
		case <-due:
			f.notify(again)
			again, due = nil, nil
		}
	}
}

func (f *invalidator) notify(paths map[string]bool) {
	for p := range paths {
		f.m.notify(p)
	}
}

// find walks to the node of path as far as the kernel knows it: dir is its directory, 0 if that is not known or it is the root. What
// is above the shown root stands for the root.
func (m *Mounted) find(p string) (dir uint64, name string, known knownNode) {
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
func (m *Mounted) mark(p string, at moment, below bool) {
	dir, name, known := m.find(p)
	if dir != 0 {
		m.pushes.note(dir, at, false)
		known, _ = m.nodes.child(dir, name) // whoever tells of it from now on sees the mark of the directory
	}
	if known.node != 0 {
		m.pushes.note(known.node, at, below && known.kind == syscall.S_IFDIR)
	}
}

// notify makes the kernel forget what it knows of path.
func (m *Mounted) notify(p string) {
	dir, name, known := m.find(p)
	if dir != 0 {
		m.notifier.attributes(dir, syscall.S_IFDIR)
		if known.kind != syscall.S_IFDIR {
			m.notifier.expire(dir, name)
		}
	}
	if known.node != 0 {
		m.notifyNode(known)
	}
}

// notifyNode makes the kernel forget attributes and, of a directory, what it knows to be in it. Directories in it stay: the kernel
// asks for them every second.
func (m *Mounted) notifyNode(known knownNode) {
	m.notifier.attributes(known.node, known.kind)
	if known.kind != syscall.S_IFDIR {
		return
	}
	for _, child := range m.nodes.children(known.node) {
		if child.kind != syscall.S_IFDIR {
			m.notifier.expire(known.node, child.name)
			m.notifier.attributes(child.node, child.kind)
		}
	}
}

// notifyAll makes the kernel forget all it knows. unknown are nodes of which it knows nothing.
func (m *Mounted) notifyAll() (unknown []uint64) {
	for _, node := range m.nodes.nodes() {
		known, _ := m.nodes.get(node)
		if known.dir != 0 && known.kind != syscall.S_IFDIR {
			m.notifier.expire(known.dir, known.name)
		}
		if !m.notifier.attributes(node, known.kind) {
			unknown = append(unknown, node)
		}
	}
	return unknown
}

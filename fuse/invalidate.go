package fuse

import (
	"path"
	"strings"
	"sync"
	"syscall"
	"time"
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

	// See verify_names.go.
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
		f.m.changes.recallAll()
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

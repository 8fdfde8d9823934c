package fuse

import (
	"context"
	"runtime"
	"runtime/debug"
	"syscall"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// The kernel asks for an inode of each name that it sees, keeps it until it wants memory itself, and the mount has a row in its table
// as long. So the kernel is asked to forget nodes when they take more than their share of the mount's memory: the oldest of those that
// were only listed, and of those that were opened, whose pages it may have. A listing that it asks for again is answered by
// the table of names.

const (
	nodesShare  = 5                      // nodes take at most so much of the mount's memory, a fifth
	namesShare  = 10                     // and the table of names, which holds about as many
	placesShare = 24                     // and the places of readdir
	draftsShare = 16                     // and files that were written, which the next process has to read about, too
	draftBytes  = 1000                   // of such a file, about
	nodeBytes   = 100                    // of a node, about
	forgetEvery = 100 * time.Millisecond // a listing brings some 15,000 nodes in that time
	quietTicks  = 20                     // without a node to drop, before memory is given back
)

// maxNodes is how many nodes the kernel may know that no program opened, and that one did.
func maxNodes(memory int64) (listed, used int) {
	all := int(memory / nodesShare / nodeBytes)
	return all / 3, all - all/3
}

// forgetNodes asks the kernel to forget what is too much, until ctx ends.
func (m *view) forgetNodes(ctx context.Context) {
	tick := time.NewTicker(forgetEvery)
	defer tick.Stop()
	quiet := -1 // ticks since nodes were dropped; below 0: all memory is back
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		m.places.Trim()
		drop := append(m.nodes.excess(m.maxListed, m.maxUsed), m.excessDrafts()...)
		m.askToForget(drop)
		switch {
		case len(drop) > 0:
			quiet = 0
		case quiet >= 0:
			quiet++ // the kernel's answers come by and by
		}
		if quiet == quietTicks {
			runtime.GC() // pools give up what they hold in the second round
			debug.FreeOSMemory()
			quiet = -1
		}
	}
}

// excessDrafts are the nodes of written files that take more than their share.
func (m *view) excessDrafts() (nodes []uint64) {
	if m.changes == nil {
		return nil
	}
	for _, number := range m.changes.files.Excess(int(m.opts.Memory / draftsShare / draftBytes)) {
		nodes = append(nodes, m.inodes.identity(uint64(number)))
	}
	return nodes
}

// askToForget has the kernel drop nodes that nobody uses. Before Linux 6.18 it can only be told to drop names, which would remove the
// working directory of running programs. So directories and open files stay then.
func (m *view) askToForget(nodes []uint64) {
	dirs := make(map[uint64]bool)
	for _, node := range nodes {
		known, _ := m.nodes.get(node)
		if known.used {
			m.crowded.Store(true)
		}
		if dirs[known.dir] = true; m.nodes.forget(node, 0) { // the kernel was never told of it, see [node.moveTo]
			m.forgotten(node)
		}
	}
	m.listings.forgotten(dirs)
	if m.notifier.PruneNotify(nodes) != gofuse.ENOSYS {
		return
	}
	for _, node := range nodes {
		if known, _ := m.nodes.get(node); known.dir != 0 && known.kind != syscall.S_IFDIR && m.openNodes.find(node) == nil {
			m.notifier.drop(known.dir, known.name)
		}
	}
}

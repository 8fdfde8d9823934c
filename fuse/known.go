package fuse

import (
	"syscall"
	"time"

	"goosefs/fuse/names"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// The table of names keeps what the masters have said. These functions decide what of it may be believed.

// asDir is directory n as the table knows it.
func (n node) asDir() names.Dir { return names.Dir{Path: n.path(), Number: n.ino()} }

// nameTimeout is how long the mount believes names and listings. A writable one without an entry timeout asks for each of them.
func (m *view) nameTimeout() time.Duration {
	if m.opts.Writable && m.opts.EntryTimeout == 0 {
		return 0
	}
	return m.opts.AttrTimeout
}

// listingTimeout is how long it answers from a listing. The kernel is told only what has half of its time left.
func (m *view) listingTimeout() time.Duration { return m.nameTimeout() / 2 }

// believes reports whether the stream stands behind something of a directory, and that is younger than an age.
func (m *view) believes(d names.Date, age time.Duration) bool {
	return m.trust.confirmed(d.Asked) && time.Since(d.Learned) < age
}

// isListed reports whether a directory can be read from the table.
func (m *view) isListed(dir names.Dir) bool {
	level, date := m.names.Level(dir)
	return level >= names.Listed && m.believes(date, m.listingTimeout())
}

// knownChild returns the node that has a name in directory n, its entry, and how much longer that may be believed. The entry must be by this
// name, not by another one that the file has.
func (n node) knownChild(name string) (child node, last *names.Entry, left time.Duration) {
	known, ok := n.m.nodes.child(n.id, name)
	if !ok || !n.m.inodes.current(known.node) || n.m.nameTimeout() == 0 {
		return child, nil, 0
	}
	child = node{n.m, known.node}
	last, left = child.cached()
	if left <= 0 || last.Info.Gone || last.Info.Name != name {
		return child, nil, 0
	}
	return child, last, left
}

// completeFor bounds how long a directory answers for absent names, whatever the timeouts are. The leader stops following the source some
// minutes after it was last asked about a directory.
const completeFor = defaultLifetime / 2

// believesComplete reports whether a complete directory still answers for absent names.
func (m *view) believesComplete(d names.Date) bool {
	return m.opts.NegativeTimeout > 0 && m.believes(d, min(m.listingTimeout(), completeFor))
}

// lacks reports whether a record of the table says, well enough, that a directory has no such name.
//
// A writable mount keeps absent names from the kernel. That would believe them for as long as a request in their directory runs, and before
// Linux 6.6 even after a mkdir has failed because another host was faster.
func (m *view) lacks(r names.Record) bool {
	switch r.State {
	case names.Absent:
		return m.believesComplete(r.Date)
	case names.Missed:
		return m.believes(r.Date, min(m.opts.NegativeTimeout, m.nameTimeout()))
	}
	return false
}

// lookupKnown answers a lookup from the table. It reports whether it could.
func (n node) lookupKnown(name string, out *gofuse.EntryOut) (errno syscall.Errno, known bool) {
	child, last, left := n.knownChild(name)
	if left > 0 && n.m.nodes.toldAgain(child.id) {
		child.fillEntry(last.Info, left, left, out)
		return 0, true
	}
	asOf := n.m.trust.now()
	r := n.m.names.Find(n.asDir(), name)
	if r.State == names.Present && n.m.believes(r.Date, n.m.listingTimeout()) {
		return n.tellAsOf(r.Entry, name, asOf, out), true
	}
	_, named := n.m.nodes.child(n.id, name) // only the masters' answer takes its name from a node
	return syscall.ENOENT, !named && n.m.lacks(r)
}

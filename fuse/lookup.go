package fuse

import (
	"context"
	"path"
	"syscall"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// nameMax is the longest name of a file, in bytes.
const nameMax = 255

// Lookup finds a name in a directory.
func (s *fileSystem) Lookup(cancel <-chan struct{}, header *gofuse.InHeader, name string, out *gofuse.EntryOut) gofuse.Status {
	ctx, stop := s.m.request(cancel, header)
	defer stop()
	dir, asked := s.m.dir(header.NodeId), s.m.trust.now()
	var errno syscall.Errno
	if s.m.retries.of(header.Pid) != nil {
		errno = dir.lookupAgain(ctx, header.Pid, name, out)
	} else {
		errno = dir.lookup(ctx, name, out)
	}
	if errno == syscall.ENOENT && s.m.opts.NegativeTimeout > 0 && s.m.changes == nil && !dir.overtaken(asked) {
		out.SetEntryTimeout(s.m.opts.NegativeTimeout) // without a node: there is none
		return gofuse.OK
	}
	if errno == syscall.ESTALE {
		errno = dir.lookupStale(header.Pid)
	}
	return status(errno)
}

// lookupStale answers a lookup in directory n that has failed with ESTALE. The kernel does not try mkdir again after that. So a directory
// that is gone is empty, unless the kernel may have found it by a name that it should have forgotten.
func (n dirNode) lookupStale(thread uint32) syscall.Errno {
	gone := n.path() == ""
	if gone && n.m.leased() && n.m.invalidator.expiries.overdue.Load() == 0 {
		return syscall.ENOENT
	}
	return n.again(thread, syscall.ESTALE, gone)
}

// overtaken says whether something has been pushed about directory n since a moment.
func (n node) overtaken(asked moment) bool { return asked < n.m.pushes.of(n.id).self }

func (n dirNode) lookup(ctx context.Context, name string, out *gofuse.EntryOut) syscall.Errno {
	if len(name) > nameMax {
		return syscall.ENAMETOOLONG
	}
	if errno, known := n.lookupKnown(name, out); known {
		return errno
	}
	e, at, err := n.askName(ctx, name)
	if err == nil {
		return n.tellAsOf(e, name, e.Asked, out)
	}
	if errnoOf(err) != syscall.ENOENT {
		return n.m.failed("lookup", at, err)
	}
	if now := n.path(); now != path.Dir(at) && now != "" { // it has been moved meanwhile
		return n.lookup(ctx, name, out)
	}
	if !n.awaitsAdoption(name) {
		n.m.nodes.loseName(n.id, name)
	}
	return syscall.ENOENT
}

// askName asks the masters what has a name in directory n, and gives their answer to the table.
func (n dirNode) askName(ctx context.Context, name string) (e names.Entry, at string, err error) {
	n.m.stats.lookups.Add(1)
	e.Asked = n.m.trust.now()
	misses := 0
	at, err = n.byName(ctx, name, func(ctx context.Context, at string) (err error) {
		question := n.m.names.Ask(at)
		defer question.End()
		e.Info, err = n.m.tree.Stat(ctx, at, client.StatOptions{})
		e.Learned = time.Now()
		switch {
		case !n.m.trust.confirmed(e.Asked) || n.m.nameTimeout() == 0:
		case err == nil:
			question.Found(n.ino(), e)
		case errnoOf(err) == syscall.ENOENT && n.m.opts.NegativeTimeout > 0:
			misses = question.Missed(n.ino(), e.Date)
		}
		return err
	})
	if last := n.lastEntry(); last != nil && earnsListing(misses, last.Info.Length) {
		n.m.listUpTo(ctx, n.asDir(), names.Complete, misses*namesPerMiss)
	}
	return e, at, err
}

// namesPerMiss is how many entries of a listing cost about as much as one lookup.
const namesPerMiss = 64

// earnsListing reports whether so many lookups in vain make it worthwhile to have a directory with so many entries complete. It does so
// each time that they have doubled, so listings that are refused or too long cost no more than the lookups.
func earnsListing(misses int, entries int64) bool {
	return misses >= 4 && misses&(misses-1) == 0 && entries <= int64(misses*namesPerMiss)
}

// awaitsAdoption reports whether a name in directory n is that of a directory of an earlier history, see [inodes]. It keeps the name while
// nothing is there: a new cluster may not have mounted its sources yet.
func (n dirNode) awaitsAdoption(name string) bool {
	known, ok := n.m.nodes.child(n.id, name)
	return ok && known.kind == syscall.S_IFDIR && n.m.inodes.number(known.node) == 0
}

// tell tells the kernel of what was found as name in directory n, by a question asked at the moment asked, whose answer came at
// learned.
func (n dirNode) tell(info client.Info, name string, asked moment, learned time.Time, out *gofuse.EntryOut) syscall.Errno {
	return n.tellAsOf(names.Entry{Info: info, Date: names.Date{Asked: asked, Learned: learned}}, name, asked, out)
}

// tellAsOf is tell for an entry that no push before the moment asOf has concerned, whatever else has changed in the directory.
func (n dirNode) tellAsOf(e names.Entry, name string, asOf moment, out *gofuse.EntryOut) syscall.Errno {
	info := e.Info
	child := n.child(name, info)
	if f := child.draft(); f != nil {
		info = f.Stat(info)
	}
	if info.Dir {
		if was := n.m.nodes.parent(child.id); was != 0 && was != n.id { // its push is yet to come
			child.noteMove()
		}
	}
	if !n.m.nodes.told(n.id, name, child.id, typeOf(info), lengthInRow(info), info.BlockSize) {
		return syscall.ENOMEM
	}
	child.learn(info, e.Asked, e.Learned)
	if at := n.m.pushes.of(n.id).entries(); asOf < at {
		n.m.pushes.note(child.id, at, false) // it was not there to be told when something in this directory changed
	}
	confirmed, age := n.confirms(asOf) && n.m.trust.confirmed(e.Asked) && pushed(info), time.Since(e.Learned)
	attributes, entry := remaining(n.m.opts.AttrTimeout, age, confirmed), remaining(n.m.opts.EntryTimeout, age, confirmed)
	if n.overtaken(asOf) || child.overtaken(e.Asked) { // the change may have been answered already
		attributes, entry = 0, 0
	}
	child.fillEntry(info, attributes, entry, out)
	return 0
}

// fillEntry puts a node into the kernel's words, and how long its attributes and its name may be believed. About a directory the
// kernel asks again every second and is answered from memory; see the package doc.
func (n node) fillEntry(info client.Info, attributes, name time.Duration, out *gofuse.EntryOut) {
	out.NodeId = n.id
	info, _ = n.showAttributes(info, true, 0)
	n.fillAttr(info, &out.Attr)
	switch {
	case info.Links > 1, !n.m.inodes.current(n.id):
		name = 0 // the kernel could not be told when the name goes
	case n.inRetry():
		name = 0 // see retries.go
	case info.Dir:
		name = min(name, unconfirmed)
	}
	if info.Dir && n.m.movedDirs.has(n.id) || n.m.deniable(info) != 0 {
		attributes = 0 // see GetAttr
	}
	out.SetAttrTimeout(max(0, attributes))
	out.SetEntryTimeout(max(0, min(name, n.m.opts.EntryTimeout)))
}

// lengthInRow is a file's length as the table of nodes keeps it: -1 if number and length are not enough to read it.
func lengthInRow(info client.Info) int64 {
	if info.FileNumber() != info.ID {
		return -1
	}
	return info.Length
}

// The table of names keeps what the masters have said. These functions decide what of it may be believed.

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
func (n dirNode) knownChild(name string) (child node, last *names.Entry, left time.Duration) {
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
func (n dirNode) lookupKnown(name string, out *gofuse.EntryOut) (errno syscall.Errno, known bool) {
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

package fuse

import (
	"context"
	"path"
	"syscall"
	"time"

	"goosefs/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// nameMax is the longest name of a file, in bytes.
const nameMax = 255

// Lookup finds a name in a directory.
func (s *fileSystem) Lookup(cancel <-chan struct{}, header *gofuse.InHeader, name string, out *gofuse.EntryOut) gofuse.Status {
	ctx, stop := s.m.request(cancel, header)
	defer stop()
	dir, asked := node{s.m, header.NodeId}, s.m.trust.now()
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
func (n node) lookupStale(thread uint32) syscall.Errno {
	gone := n.path() == ""
	if gone && n.m.leased() && n.m.invalidator.expiries.overdue.Load() == 0 {
		return syscall.ENOENT
	}
	return n.again(thread, syscall.ESTALE, gone)
}

// overtaken says whether something has been pushed about directory n since a moment.
func (n node) overtaken(asked moment) bool { return asked < n.m.pushes.of(n.id).self }

func (n node) lookup(ctx context.Context, name string, out *gofuse.EntryOut) syscall.Errno {
	if len(name) > nameMax {
		return syscall.ENAMETOOLONG
	}
	if n.cachedLookup(name, out) {
		return 0
	}
	if e := n.cachedListing(); e != nil {
		if info, ok := e.list.find(name); ok {
			return n.tell(info, name, e.asked, e.learned, out)
		}
	}
	if n.knownAbsent(name) {
		return syscall.ENOENT
	}
	n.m.stats.lookups.Add(1)
	asked := n.m.trust.now()
	info, at, err := n.statName(ctx, name)
	if err != nil {
		errno := errnoOf(err)
		if errno != syscall.ENOENT {
			return n.m.failed("lookup", at, err)
		}
		if now := n.path(); now != path.Dir(at) && now != "" { // it has been moved meanwhile, and the masters are too old to say so
			return n.lookup(ctx, name, out)
		}
		if !n.awaitsAdoption(name) {
			n.m.nodes.loseName(n.id, name)
		}
		if n.m.changes != nil {
			n.m.absent.setBounded(dirEntry{n.id, name}, absence{asked, time.Now()}, absentMax)
		}
		return errno
	}
	return n.tell(info, name, asked, time.Now(), out)
}

// awaitsAdoption reports whether a name in directory n is that of a directory of an earlier history, see [inodes]. It keeps the name while
// nothing is there: a new cluster may not have mounted its sources yet.
func (n node) awaitsAdoption(name string) bool {
	known, ok := n.m.nodes.child(n.id, name)
	return ok && known.kind == syscall.S_IFDIR && n.m.inodes.number(known.node) == 0
}

// nameTimeout is how long the mount believes names and listings. A writable one without an entry timeout asks for each of them.
func (m *view) nameTimeout() time.Duration {
	if m.opts.Writable && m.opts.EntryTimeout == 0 {
		return 0
	}
	return m.opts.AttrTimeout
}

// cachedLookup answers a lookup without asking the tree, if the child is known well enough: by this name, not only by
// another one that it has.
func (n node) cachedLookup(name string, out *gofuse.EntryOut) bool {
	known, ok := n.m.nodes.child(n.id, name)
	if !ok || !n.m.inodes.current(known.node) || n.m.nameTimeout() == 0 {
		return false
	}
	child := node{n.m, known.node}
	last, left := child.cached()
	if left <= 0 || last.info.Gone || last.info.Name != name || !n.m.nodes.toldAgain(child.id) {
		return false
	}
	child.fillEntry(last.info, left, left, out)
	return true
}

// tell tells the kernel of what was found as name in directory n, by a question asked at the moment asked, whose answer came at
// learned.
func (n node) tell(info client.Info, name string, asked moment, learned time.Time, out *gofuse.EntryOut) syscall.Errno {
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
	n.m.absent.drop(dirEntry{n.id, name})
	child.learn(info, asked, learned)
	if at := n.m.pushes.of(n.id).entries(); asked < at {
		n.m.pushes.note(child.id, at, false) // it was not there to be told when something in this directory changed
	}
	confirmed, age := n.confirms(asked) && pushed(info), time.Since(learned)
	attributes, entry := remaining(n.m.opts.AttrTimeout, age, confirmed), remaining(n.m.opts.EntryTimeout, age, confirmed)
	if n.m.follows() && (n.overtaken(asked) || child.overtaken(asked)) { // the change may have been answered already
		attributes, entry = 0, 0
	}
	child.fillEntry(info, attributes, entry, out)
	return 0
}

// fillEntry puts a node into the kernel's words, and how long its attributes and its name may be believed. About a directory the
// kernel asks again every second and is answered from memory; see the package doc.
func (n node) fillEntry(info client.Info, attributes, name time.Duration, out *gofuse.EntryOut) {
	out.NodeId = n.id
	info, _ = n.showAttributes(info, true)
	n.fillAttr(info, &out.Attr)
	switch {
	case info.Links > 1, !n.m.inodes.current(n.id):
		name = 0 // the kernel could not be told when the name goes
	case n.inRetry():
		name = 0 // see retries.go
	case info.Dir:
		name = min(name, unconfirmed)
	}
	if info.Dir && n.m.movedDirs.has(n.id) {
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

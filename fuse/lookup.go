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
func (n node) askName(ctx context.Context, name string) (e names.Entry, at string, err error) {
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
func (n node) awaitsAdoption(name string) bool {
	known, ok := n.m.nodes.child(n.id, name)
	return ok && known.kind == syscall.S_IFDIR && n.m.inodes.number(known.node) == 0
}

// tell tells the kernel of what was found as name in directory n, by a question asked at the moment asked, whose answer came at
// learned.
func (n node) tell(info client.Info, name string, asked moment, learned time.Time, out *gofuse.EntryOut) syscall.Errno {
	return n.tellAsOf(names.Entry{Info: info, Date: names.Date{Asked: asked, Learned: learned}}, name, asked, out)
}

// tellAsOf is tell for an entry that no push before the moment asOf has concerned, whatever else has changed in the directory.
func (n node) tellAsOf(e names.Entry, name string, asOf moment, out *gofuse.EntryOut) syscall.Errno {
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

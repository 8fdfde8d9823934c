package fuse

import (
	"context"
	"syscall"
	"time"

	"goosefs/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// nameMax is the longest name of a file, in bytes.
const nameMax = 255

// Lookup finds a name in a directory.
func (s *fileSystem) Lookup(cancel <-chan struct{}, header *gofuse.InHeader, name string, out *gofuse.EntryOut) gofuse.Status {
	errno := node{s.m, header.NodeId}.lookup(request(cancel, header), name, out)
	if errno == syscall.ENOENT && s.m.opts.NegativeTimeout > 0 {
		out.SetEntryTimeout(s.m.opts.NegativeTimeout) // without a node: there is none
		return gofuse.OK
	}
	return status(errno)
}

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
	n.m.stats.lookups.Add(1)
	ctx, stop := withInterruptGrace(ctx)
	defer stop()
	asked, dir := n.m.trust.now(), n.path()
	if dir == "" {
		return syscall.ESTALE
	}
	at := childPath(dir, name)
	info, err := n.m.tree.Stat(ctx, at, client.StatOptions{})
	if err != nil {
		errno := errnoOf(err)
		if errno != syscall.ENOENT {
			return n.m.failed("lookup", at, err)
		}
		n.m.nodes.loseName(n.id, name)
		return errno
	}
	n.missed()
	return n.tell(info, name, asked, time.Now(), out)
}

// cachedLookup answers a lookup without asking the tree, if the child is known well enough: by this name, not only by
// another one that it has.
func (n node) cachedLookup(name string, out *gofuse.EntryOut) bool {
	known, ok := n.m.nodes.child(n.id, name)
	if !ok || !n.m.staleInodes.current(known.node) {
		return false
	}
	child := node{n.m, known.node}
	last, left := child.cached()
	if left <= 0 || !n.m.nodes.toldAgain(child.id) {
		return false
	}
	child.fillEntry(last.info, left, left, out)
	return true
}

// tell tells the kernel of what was found as name in directory n, by a question asked at the moment asked, whose answer came at
// learned.
func (n node) tell(info client.Info, name string, asked moment, learned time.Time, out *gofuse.EntryOut) syscall.Errno {
	child := node{n.m, n.m.staleInodes.identity(inoOf(info))}
	if f := child.draft(); f != nil {
		info = f.Stat(info)
	}
	if !n.m.nodes.told(n.id, name, child.id, typeOf(info), info.Length, info.BlockSize) {
		return syscall.ENOMEM
	}
	child.learn(info, asked, learned)
	if at := n.m.pushes.of(n.id).entries(); asked < at {
		n.m.pushes.note(child.id, at, false) // it was not there to be told when something in this directory changed
	}
	confirmed, age := n.confirms(asked) && pushed(info), time.Since(learned)
	child.fillEntry(info, remaining(n.m.opts.AttrTimeout, age, confirmed), remaining(n.m.opts.EntryTimeout, age, confirmed), out)
	return 0
}

// fillEntry puts a node into the kernel's words, and how long its attributes and its name may be believed. About a directory the
// kernel asks again every second and is answered from memory; see the package doc.
func (n node) fillEntry(info client.Info, attributes, name time.Duration, out *gofuse.EntryOut) {
	out.NodeId = n.id
	n.fillAttr(info, &out.Attr)
	if info.Dir {
		name = min(name, unconfirmed)
	}
	out.SetAttrTimeout(max(0, attributes))
	out.SetEntryTimeout(max(0, min(name, n.m.opts.EntryTimeout)))
}

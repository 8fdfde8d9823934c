package fuse

import (
	"cmp"
	"context"
	"path"
	"syscall"
	"time"
	"unicode/utf8"

	"goosefs/fuse/names"
	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// dirNode is a node that is a directory. It has the operations on names: lookups (lookup.go), listings (list.go), changes through the
// queue (queue.go) and by calls to the masters. This file has what they share.
type dirNode struct{ node }

func (m *view) dir(id uint64) dirNode { return dirNode{node{m, id}} }

func (m *view) root() dirNode { return m.dir(rootIno) }

// asDir is directory n as the table knows it.
func (n dirNode) asDir() names.Dir { return names.Dir{Path: n.path(), Number: n.ino()} }

// child returns the node for what was found under a name in directory n.
func (n dirNode) child(name string, info client.Info) node {
	if info.Dir && n.m.inodes.history != 0 {
		if known, ok := n.m.nodes.child(n.id, name); ok && known.kind == syscall.S_IFDIR {
			n.m.inodes.adopt(known.node, inoOf(info))
		}
	}
	return node{n.m, n.m.inodes.identity(inoOf(info))}
}

// confirms says if an answer about what is in directory n, asked for at the moment asked, is confirmed:
// nothing was pushed about the directory since and the stream watches over it.
func (n dirNode) confirms(asked moment) bool {
	last := n.m.pushes.of(n.id)
	return asked >= last.entries() && asked >= last.below && n.m.trust.confirmed(asked)
}

// byName makes a call with the path of a name in directory n, and gives the path that it had last; empty if no call was made.
func (n dirNode) byName(ctx context.Context, name string, call func(ctx context.Context, at string) error) (at string, err error) {
	err = n.byPath(ctx, func(ctx context.Context, dir string) error {
		at = names.Child(dir, name)
		if err := n.m.subscribe(ctx, dir); err != nil {
			return err
		}
		n.m.aboutToChange(ctx, at)
		return call(ctx, at)
	})
	return at, err
}

// statName asks what has a name in directory n.
func (n dirNode) statName(ctx context.Context, name string) (info client.Info, at string, err error) {
	at, err = n.byName(ctx, name, func(ctx context.Context, at string) (err error) {
		info, err = n.m.tree.Stat(ctx, at, client.StatOptions{})
		return err
	})
	return info, at, err
}

// changeable is the directory of a name that is to be changed, or why that cannot be.
func (s *fileSystem) changeable(dir uint64, name string, thread uint32) (dirNode, syscall.Errno) {
	switch {
	case s.m.changes == nil:
		return dirNode{}, syscall.EROFS
	case len(name) > nameMax:
		return dirNode{}, syscall.ENAMETOOLONG
	case !utf8.ValidString(name): // no call to the masters can carry it
		return dirNode{}, syscall.EINVAL
	}
	n := s.m.dir(dir)
	return n, n.sendBack(thread)
}

// changed notes that this mount has changed a name in directory n.
func (n dirNode) changed(at string) {
	n.m.names.Invalidate(at)
	n.m.pushes.note(n.id, n.m.trust.tick(), false)
}

// refuseChange answers a change of a name in directory n that has failed. It may have happened, and nothing is pushed about that.
func (n dirNode) refuseChange(op string, thread uint32, at string, err error) syscall.Errno {
	if at != "" {
		n.changed(at)
	}
	return n.again(thread, n.m.failed(op, at, err), err == syscall.ESTALE)
}

// created notes that this mount has made a file or a directory in directory n.
func (n dirNode) created(at string, when time.Time) {
	n.m.names.Touch(at)
	n.modified(path.Dir(at), when)
}

// removed notes that this mount has taken a name from a file in directory n. A listing under way may still show that.
func (n dirNode) removed(at string, when time.Time) {
	n.modified(path.Dir(at), when)
	n.m.pushes.noteNames(n.id, n.m.trust.tick())
}

// modified notes the time that directory n, at a path, has from a change of its names by this mount. The masters push nothing about that, and
// need not be asked what the directory is now: the kernel wants to know before each new file.
func (n dirNode) modified(at string, when time.Time) {
	last := n.lastEntry()
	n.m.names.Touch(at)
	n.retime(last, when)
}

// retime is [dirNode.modified] for a change that the table has. last is the directory's entry from before.
func (n dirNode) retime(last *names.Entry, when time.Time) {
	n.m.listings.forgotten(map[uint64]bool{n.id: true})
	if last != nil {
		info := last.Info
		info.StampNames(when)
		n.learn(info, last.Asked, last.Learned)
	}
}

// removing makes a call that takes its name from a path in directory n, and tells the table.
func (n dirNode) removing(at string, call func() error) error {
	question := n.m.names.Ask(at)
	defer question.End()
	err := call()
	if err == nil {
		question.Removed(n.ino())
	}
	return err
}

// tellNew tells the kernel of what was just made at a path.
func (n dirNode) tellNew(ctx context.Context, at, name string, caller gofuse.Caller, mode uint32, out *gofuse.EntryOut) syscall.Errno {
	n.changed(at)
	asked := n.m.trust.now()
	info, _, err := n.statName(ctx, name)
	if err != nil {
		return n.refuse("stat", caller.Pid, err)
	}
	info, asked = n.owned(ctx, name, info, asked, caller, mode)
	return n.tell(info, name, asked, time.Now(), out)
}

// ownerFor is the owner and the group of what a caller makes in directory n. Empty is what the masters choose.
func (n dirNode) ownerFor(caller gofuse.Caller) (owner, group string) {
	if !n.m.owners.isDefault(caller.Uid, caller.Gid) {
		owner, group = n.m.owners.names(caller.Uid, caller.Gid)
	}
	if dir := n.last(); dir != nil && dir.Info.Mode&syscall.S_ISGID != 0 {
		group = dir.Info.Group
	}
	return owner, group
}

// owned gives what was made in directory n to who made it, where that is another than the user of the mount and the masters allow it. It
// has the mode that was asked for, which masters take for none if it is 0. A directory with the set-group-ID bit hands on its group, and
// to directories the bit. It takes and returns what the file is as of a moment.
func (n dirNode) owned(ctx context.Context, name string, info client.Info, asked moment, caller gofuse.Caller, mode uint32) (client.Info, moment) {
	var change client.Attributes
	owner, group := n.ownerFor(caller)
	if owner, group = cmp.Or(owner, info.Owner), cmp.Or(group, info.Group); owner != info.Owner || group != info.Group {
		change.Owner, change.Group = &owner, &group
	}
	if dir := n.last(); info.Dir && dir != nil {
		mode |= dir.Info.Mode & syscall.S_ISGID
	}
	if mode != 0 {
		mode = mode&^0o777 | info.Mode&0o777 // an access control list may have its say in these
	}
	if typeOf(info) != syscall.S_IFLNK && info.Mode != mode {
		change.Mode = &mode
	}
	if change == (client.Attributes{}) {
		return info, asked
	}
	var after names.Entry
	at, err := n.byName(ctx, name, func(ctx context.Context, at string) (err error) {
		after, err = n.m.changeAttributes(ctx, at, change)
		return err
	})
	if errno := errnoOf(err); errno != syscall.EPERM && errno != syscall.EACCES {
		n.m.pushes.noteNames(n.id, after.Asked) // a listing under way may have it as it was made
	}
	if err != nil {
		n.m.log.Debug("cannot set the owner and mode of a new file", "path", at, "err", err)
		return info, asked
	}
	if after.Info.ID != 0 && inoOf(after.Info) == inoOf(info) {
		return after.Info, after.Asked
	}
	if change.Owner != nil {
		info.Owner, info.Group = *change.Owner, *change.Group
	}
	if change.Mode != nil {
		info.Mode = mode
	}
	return info, asked
}

package fuse

import (
	"context"
	"path"
	"strings"
	"syscall"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/client"
)

// node is a file, a directory or a link that the kernel asks about. All that is known of it is found by its number.
type node struct {
	m  *view
	id uint64
}

func (m *view) root() node { return node{m, rootIno} }

// ino is the inode number of the file that the node stands for; 0 for a node of an earlier history that stands for none.
func (n node) ino() uint64 { return n.m.inodes.number(n.id) }

// numbered reports whether the masters can be asked for the node by its number. Other nodes have only their paths.
func (n node) numbered() bool { return n.id != rootIno && n.ino() != 0 }

// child returns the node for what was found under a name in directory n.
func (n node) child(name string, info client.Info) node {
	if info.Dir && n.m.inodes.history != 0 {
		if known, ok := n.m.nodes.child(n.id, name); ok && known.kind == syscall.S_IFDIR {
			n.m.inodes.adopt(known.node, inoOf(info))
		}
	}
	return node{n.m, n.m.inodes.identity(inoOf(info))}
}

// kind is its type, as in a mode; 0: the kernel does not know the node.
func (n node) kind() uint32 {
	known, _ := n.m.nodes.get(n.id)
	return known.kind
}

// path is where the node is in the tree, by the newest name it was found at; empty if that is gone.
func (n node) path() string { return n.m.nodes.path(n.m.opts.Root, n.id) }

// hostPath is path as the programs of this host write it.
func (n node) hostPath() string {
	at := n.path()
	if at == "" {
		return ""
	}
	return path.Join(n.m.at.point, strings.TrimPrefix(at, n.m.opts.Root))
}

// learn takes note of what was found, by a question asked at the moment asked; the answer came at learned.
func (n node) learn(info client.Info, asked moment, learned time.Time) {
	info.UFSPath, info.Fingerprint, info.Persistence, info.Xattr = "", "", "", nil // asked for anew when wanted
	info.Description = nil
	info.ClusterID = "" // the tree is bound to it
	e := &names.Entry{Info: info, Date: names.Date{Asked: asked, Learned: learned}}
	if old := n.m.names.Entries.Add(n.id, e); old != nil && !info.Dir && info.Length < old.Info.Length {
		n.m.pushes.noteCut(n.id)
	}
}

// forgotten is the moment of the last push that makes older answers about the node void.
func (n node) forgotten() moment {
	own := n.m.pushes.of(n.id).self
	if dir := n.m.nodes.parent(n.id); dir != 0 {
		own = max(own, n.m.pushes.of(dir).below)
	}
	return own
}

// confirms says if an answer about what is in directory n, asked for at the moment asked, is confirmed:
// nothing was pushed about the directory since and the stream watches over it.
func (n node) confirms(asked moment) bool {
	last := n.m.pushes.of(n.id)
	return asked >= last.entries() && asked >= last.below && n.m.trust.confirmed(asked)
}

// last is the last answer about the node, however old; nil if there is none. Directories remember what was found in them.
func (n node) last() *names.Entry {
	a := n.lastEntry()
	if f := n.draft(); f != nil && a != nil {
		a = &names.Entry{Info: f.Stat(a.Info), Date: a.Date}
	}
	return a
}

func (n node) lastEntry() *names.Entry {
	if a := n.m.names.Entries.Find(n.id); a != nil {
		return a
	}
	known, ok := n.m.nodes.get(n.id)
	if !ok || known.dir == 0 {
		return nil
	}
	r := n.m.names.Find(node{n.m, known.dir}.asDir(), known.name)
	if r.State != names.Present || inoOf(r.Info) != n.ino() || !n.m.believes(r.Date, n.m.opts.AttrTimeout) { // as long as the kernel does
		return nil
	}
	return &r.Entry
}

// cached gives the last answer, and how much longer it may be believed; if not above 0 it must be asked for again.
func (n node) cached() (last *names.Entry, left time.Duration) {
	last = n.last()
	if last == nil || last.Asked < n.forgotten() {
		return last, 0
	}
	return last, remaining(n.m.opts.AttrTimeout, time.Since(last.Learned), n.m.trust.confirmed(last.Asked) && pushed(last.Info))
}

// current is what the node is now, from memory or from the tree, and how long the kernel may believe it. It fails with
// ESTALE if the node's name is gone or means another file: the kernel then looks the name up again.
func (n node) current(ctx context.Context) (client.Info, time.Duration, error) {
	if last, left := n.cached(); left > 0 && !last.Info.Gone {
		return last.Info, left, nil
	}
	return n.askByName(ctx)
}

// verified is current for an open, which must see every change that has been answered. The caller does not change what it gets.
func (n node) verified(ctx context.Context) (*client.Info, error) {
	if last, left := n.certainly(); left > 0 && !last.Info.Gone {
		return &last.Info, nil
	}
	info, _, err := n.askByName(ctx)
	return &info, err
}

func (n node) askByName(ctx context.Context) (client.Info, time.Duration, error) {
	asked, at := n.m.trust.now(), n.path()
	if at == "" {
		return client.Info{}, 0, syscall.ESTALE
	}
	info, err := n.m.tree.Stat(ctx, at, client.StatOptions{})
	if err != nil {
		if errno := errnoOf(err); (errno == syscall.ENOENT || errno == syscall.ENOTDIR) && n.id != rootIno {
			n.m.names.Invalidate(at)
			err = syscall.ESTALE
		}
		return client.Info{}, 0, err
	}
	isDir := n.kind() == syscall.S_IFDIR
	if isDir && info.Dir {
		n.m.inodes.adopt(n.id, inoOf(info))
	}
	if info.Dir != isDir || n.id != rootIno && inoOf(info) != n.ino() {
		n.m.names.Invalidate(at) // or the name would lead here again
		return client.Info{}, 0, syscall.ESTALE
	}
	n.learn(info, asked, time.Now())
	_, left := n.cached()
	return info, max(left, 0), nil
}

// version is what it takes to read the file, as it was last known. It is false if nothing is.
func (n node) version() (client.Info, bool) {
	if last := n.last(); last != nil {
		return last.Info, true
	}
	known, ok := n.m.nodes.get(n.id)
	return client.Info{
		Path: n.path(), Name: known.name, ID: int64(n.ino()), Length: known.length, BlockSize: known.blockSize,
		Mode: 0o444, Completed: true, Cacheable: true,
	}, ok && known.length >= 0
}

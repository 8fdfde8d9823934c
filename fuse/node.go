package fuse

import (
	"context"
	"os"
	"path"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// node is a file, a directory or a link that the kernel asks about. All that is known of it is found by its number.
//
// It has what holds for every kind of node: its place, what it was last known to be, and how to ask again. The rest belongs to three parts:
//
//   - [dirNode] has the operations on the names in a directory.
//   - [openNode] is the state of a file while it is open. It also states the order of locks.
//   - [draftNode] has the changes of a file that this mount writes.
type node struct {
	m  *view
	id uint64
}

// ino is the inode number of the file that the node stands for; 0 for a node of an earlier history that stands for none.
func (n node) ino() uint64 { return n.m.inodes.number(n.id) }

// numbered reports whether the masters can be asked for the node by its number. Other nodes have only their paths.
func (n node) numbered() bool { return n.id != rootIno && n.ino() != 0 }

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
	r := n.m.names.Find(n.m.dir(known.dir).asDir(), known.name)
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

// nodeID is what the number of a node says. The kernel calls an inode by that number, so any process of the mount can tell what it means.
//
// Mostly the number is that of the file, with the generation in bits that small file numbers leave free. Other nodes have the highest bit
// set, and carry generation and history in the low bits, which are all ones in every number that the masters give out.
type nodeID struct {
	ino        uint64 // the file's number
	generation uint32 // counts the file's inodes that were given up, see [inodes]
	history    uint32 // counts the histories that have ended in this mount, see [view]
}

const (
	generations     = 1 << 6
	generationShift = 56
	generationBits  = (generations - 1) << generationShift

	histories = 1 << 17 // one bit less than there is room for: go-fuse reserves the number that is all ones
	taggedBit = 1 << 63
	tagBits   = 1<<24 - 1
)

func (id nodeID) encode() uint64 {
	generation := uint64(id.generation % generations)
	if id.history == 0 && id.ino&generationBits == 0 {
		return id.ino | generation<<generationShift
	}
	return taggedBit | id.ino&^tagBits | uint64(id.history)*generations | generation
}

func decodeNode(node uint64) nodeID {
	if node&taggedBit == 0 {
		return nodeID{ino: node &^ generationBits, generation: uint32(node >> generationShift % generations)}
	}
	tag := uint32(node & tagBits)
	return nodeID{ino: node&^taggedBit | tagBits, generation: tag % generations, history: tag / generations}
}

// stamp tells whether a file on a worker's disk was changed. A worker never changes one that it has handed out, but may
// unlink it.
type stamp struct {
	size              int64
	modified, changed syscall.Timespec
	linked            bool
}

// stampOf is the present stamp of an open file. That of one that cannot be looked at differs from all others.
func stampOf(f *os.File) stamp {
	var s syscall.Stat_t
	if f == nil || syscall.Fstat(int(f.Fd()), &s) != nil {
		return stamp{size: -1}
	}
	return stamp{s.Size, s.Mtim, s.Ctim, s.Nlink > 0}
}

// sameFile says whether two descriptors are of one file.
func sameFile(a, b *os.File) bool {
	x, errX := a.Stat()
	y, errY := b.Stat()
	return errX == nil && errY == nil && os.SameFile(x, y)
}

// differs says that the file was changed since it looked like before. The time of change cannot be set back, but to be
// unlinked changes it too; then nobody but a holder can reach the file.
func (s stamp) differs(before stamp) bool {
	return s.size < 0 || s.size != before.size || s.modified != before.modified || s.linked && s.changed != before.changed
}

// inodes says which node stands for which file in one history. A node's number says that by itself (see [nodeID]), with two exceptions:
//
//   - An inode that is given up is followed by another generation for the same file. There are few of them.
//   - A directory that the kernel knows from an earlier history is adopted: it stands for the first directory that is found at its path. So
//     working directories and bind mounts stay usable. Files of earlier histories stand for nothing.
type inodes struct {
	history uint32

	givenUp     atomic.Int64
	generations sync.Map // the present one, by the file's number

	adoptedNodes   sync.Map // by the directory's number
	adoptedNumbers sync.Map // by node
}

// inherited reports whether a node is of an earlier history. The root is of none.
func (s *inodes) inherited(node uint64) bool {
	return node != rootIno && decodeNode(node).history != s.history
}

// number returns the number of the file that a node stands for, or 0.
func (s *inodes) number(node uint64) uint64 {
	if !s.inherited(node) {
		return decodeNode(node).ino
	}
	if number, ok := s.adoptedNumbers.Load(node); ok {
		return number.(uint64)
	}
	return 0
}

// identity returns the present node of a file.
func (s *inodes) identity(ino uint64) (node uint64) {
	if node, ok := s.adoptedNodes.Load(ino); ok {
		return node.(uint64)
	}
	id := nodeID{ino: ino, history: s.history}
	if generation, ok := s.generations.Load(ino); ok {
		id.generation = generation.(uint32)
	}
	return id.encode()
}

// current reports whether a node is the present one of its file.
func (s *inodes) current(node uint64) bool {
	return node == rootIno || s.number(node) != 0 && s.identity(s.number(node)) == node
}

// adopt has an inherited directory stand for the directory with a number, unless either is taken.
func (s *inodes) adopt(node, ino uint64) {
	if !s.inherited(node) || s.number(node) != 0 {
		return
	}
	if adopter, _ := s.adoptedNodes.LoadOrStore(ino, node); adopter == node {
		s.adoptedNumbers.Store(node, ino)
	}
}

// forget ends the adoption of a node that the kernel has forgotten.
func (s *inodes) forget(node uint64) {
	if ino, ok := s.adoptedNumbers.LoadAndDelete(node); ok {
		s.adoptedNodes.Delete(ino)
	}
}

// remember takes note of an inode that another process told the kernel of: those before it were given up.
func (s *inodes) remember(node uint64) {
	id := decodeNode(node)
	if id.generation == 0 || s.inherited(node) {
		return
	}
	if known, ok := s.generations.Load(id.ino); !ok || known.(uint32) < id.generation {
		s.generations.Store(id.ino, id.generation)
	}
}

// giveUp gives an inode up. The kernel is to be told ESTALE when it opens it: then it looks the name up.
func (s *inodes) giveUp(node uint64) {
	ino := s.number(node)
	generation, known := s.generations.LoadOrStore(ino, uint32(1))
	if known && (!s.current(node) || !s.generations.CompareAndSwap(ino, generation, generation.(uint32)+1)) {
		return
	}
	s.givenUp.Add(1)
}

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

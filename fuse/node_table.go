package fuse

import (
	"hash/maphash"
	"os"
	"strings"
	"sync"
	"syscall"
)

// nodeTable has the nodes that the kernel knows, by number and by name: some 90 bytes for each.
type nodeTable struct {
	mu sync.Mutex
	nodeRows
	process        uint32 // which one of the mount this is
	seed           maphash.Seed
	byNode, byName []uint32 // the first row of each hash
	count, used    int      // nodes; those that were opened
	live           int64    // bytes of their rows
}

const minRing = 1 << 20 // bytes that are never too many

func newNodeTable(file *os.File, k *kept, process uint32) (*nodeTable, error) {
	rows, err := mapRows(file, k)
	if err != nil {
		return nil, err
	}
	t := &nodeTable{nodeRows: rows, process: process, seed: maphash.MakeSeed()}
	t.indexLocked()
	if t.findLocked(rootIno) == 0 {
		t.linkLocked(t.append(row{node: rootIno, kind: syscall.S_IFDIR >> 12}, ""))
	}
	return t, nil
}

// close forgets all, when the kernel asks for nothing any more.
func (t *nodeTable) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.byNode)
	clear(t.byName)
	t.unmap()
}

// told notes that the kernel is told of a node by a name. It is false if there is no room for another one.
func (t *nodeTable) told(dir uint64, name string, node uint64, kind uint32, length, blockSize int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	at := t.findLocked(node)
	if at != 0 {
		r := t.row(at)
		t.countLocked(r)
		if r.parent == dir && r.name() == name {
			return true
		}
	}
	if t.full() || t.memory == nil {
		return false
	}
	if other := t.findNameLocked(dir, name); other != 0 {
		t.loseNameLocked(other)
	}
	if at != 0 {
		t.moveLocked(at, dir, name)
	} else {
		at = t.append(row{
			node: node, parent: dir, lookups: 1, process: t.process, length: length, blockSize: blockSize, kind: uint8(kind >> 12),
		}, name)
		t.linkLocked(at)
		if t.count > len(t.byNode) {
			t.indexLocked()
		}
	}
	t.cleanLocked()
	return true
}

// toldAgain notes that the kernel is told of a node by the name that it has, if it still knows it.
func (t *nodeTable) toldAgain(node uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	at := t.findLocked(node)
	if at == 0 {
		return false
	}
	t.countLocked(t.row(at))
	return true
}

// countLocked notes that the kernel is told of a node that it knows.
func (t *nodeTable) countLocked(r *row) {
	r.lookups = max(r.lookups, r.lookups+1)
	r.process = t.process
	r.again = true
}

// forget notes that the kernel forgot a node so many times. gone says that it knows it no longer.
func (t *nodeTable) forget(node, lookups uint64) (gone bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	at := t.findLocked(node)
	if at == 0 || node == rootIno {
		return at == 0
	}
	r := t.row(at)
	if uint64(r.lookups) > lookups {
		r.lookups -= uint32(lookups)
		return false
	}
	t.removeLocked(at)
	return true
}

// removeLocked takes a node away. The names in it are gone.
func (t *nodeTable) removeLocked(at uint32) {
	r := t.row(at)
	for r.first != 0 {
		t.loseNameLocked(r.first)
	}
	t.unlinkLocked(at)
	r.node = 0
	t.cleanLocked()
}

// lost takes a node away that the kernel does not know, unless this process told it of the node.
func (t *nodeTable) lost(node uint64) (gone bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	at := t.findLocked(node)
	if at == 0 || node == rootIno || t.row(at).process == t.process {
		return false
	}
	t.removeLocked(at)
	return true
}

// loseName notes that a name is gone.
func (t *nodeTable) loseName(dir uint64, name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if at := t.findNameLocked(dir, name); at != 0 {
		t.loseNameLocked(at)
	}
}

// use notes that a program opens a file.
func (t *nodeTable) use(node uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if at := t.findLocked(node); at != 0 && !t.row(at).used {
		t.row(at).used = true
		t.used++
	}
}

// knownNode is what the table has of a node.
type knownNode struct {
	node, dir         uint64 // dir 0: its name is gone
	name              string
	kind              uint32 // the type, as in a mode
	length, blockSize int64
	used              bool
}

func (r *row) known() knownNode {
	return knownNode{r.node, r.parent, strings.Clone(r.name()), uint32(r.kind) << 12, r.length, r.blockSize, r.used}
}

// get gives a node, if the kernel knows it.
func (t *nodeTable) get(node uint64) (one knownNode, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	at := t.findLocked(node)
	if at == 0 {
		return knownNode{}, false
	}
	return t.row(at).known(), true
}

// child gives the node that the kernel knows by a name.
func (t *nodeTable) child(dir uint64, name string) (one knownNode, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	at := t.findNameLocked(dir, name)
	if at == 0 {
		return knownNode{}, false
	}
	return t.row(at).known(), true
}

// parent is the directory that has a node; 0: there is none, or it is not known.
func (t *nodeTable) parent(node uint64) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if at := t.findLocked(node); at != 0 {
		return t.row(at).parent
	}
	return 0
}

// children gives all that the kernel knows in a directory.
func (t *nodeTable) children(dir uint64) (all []knownNode) {
	t.mu.Lock()
	defer t.mu.Unlock()
	at := t.findLocked(dir)
	if at == 0 {
		return nil
	}
	for at = t.row(at).first; at != 0; at = t.row(at).next {
		all = append(all, t.row(at).known())
	}
	return all
}

// nodes gives the numbers of all.
func (t *nodeTable) nodes() []uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.memory == nil {
		return nil
	}
	all := make([]uint64, 0, t.count)
	for _, r := range t.all() {
		all = append(all, r.node)
	}
	return all
}

// parents returns the directories in which a node has a name.
func (t *nodeTable) parents() map[uint64]bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.memory == nil {
		return nil
	}
	dirs := map[uint64]bool{}
	for _, r := range t.all() {
		if r.parent != 0 {
			dirs[r.parent] = true
		}
	}
	return dirs
}

// maxDepth bounds the way up to the root: a late answer may have put a directory into itself.
const maxDepth = 4096

// path is where a node is below root; empty if its name, or that of a directory above it, is gone.
func (t *nodeTable) path(root string, node uint64) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var way [32]string
	names, size := way[:0], len(root)
	for node != rootIno {
		at := t.findLocked(node)
		if at == 0 || len(names) == maxDepth {
			return ""
		}
		r := t.row(at)
		names, size, node = append(names, r.name()), size+1+int(r.nameLen), r.parent
	}
	if len(names) == 0 {
		return root
	}
	var b strings.Builder
	b.Grow(size)
	b.WriteString(strings.TrimSuffix(root, "/"))
	for i := len(names) - 1; i >= 0; i-- {
		b.WriteByte('/')
		b.WriteString(names[i])
	}
	return b.String()
}

// excess gives the oldest nodes beyond so many that no program opened, and beyond so many that one did. Those that the kernel asked
// for again since the last time are spared once. Directories stay while something in them is known.
func (t *nodeTable) excess(listed, used int) (drop []uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	overListed, overUsed := t.count-t.used-listed, t.used-used
	if t.memory == nil || overListed <= 0 && overUsed <= 0 {
		return nil
	}
	for _, r := range t.all() {
		over := &overListed
		if r.used {
			over = &overUsed
		}
		switch {
		case *over <= 0 || r.node == rootIno || r.first != 0:
		case r.again:
			r.again = false
		default:
			*over--
			drop = append(drop, r.node)
		}
		if overListed <= 0 && overUsed <= 0 {
			break
		}
	}
	return drop
}

// moveName notes that a node's name was given to another place, over what had that. The masters' push may have put the node there already.
func (t *nodeTable) moveName(node, dir uint64, name string, newDir uint64, newName string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	at, other := t.findNameLocked(dir, name), t.findNameLocked(newDir, newName)
	if at == other || other != 0 && t.row(other).node == node {
		return
	}
	if other != 0 {
		t.loseNameLocked(other)
	}
	if at == 0 {
		return
	}
	if t.full() || t.memory == nil {
		t.loseNameLocked(at)
		return
	}
	t.moveLocked(at, newDir, newName)
	t.cleanLocked()
}

// unname notes that a node has lost the name that it has here.
func (t *nodeTable) unname(node uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if at := t.findLocked(node); at != 0 && t.row(at).parent != 0 {
		t.loseNameLocked(at)
	}
}

// place gives a node a name of which the kernel is not told. With a kind the node is added if it is not there.
func (t *nodeTable) place(dir uint64, name string, node uint64, kind uint32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.full() || t.memory == nil || t.findLocked(dir) == 0 {
		return
	}
	at, other := t.findLocked(node), t.findNameLocked(dir, name)
	if at == 0 && kind == 0 || at != 0 && at == other {
		return
	}
	if other != 0 {
		t.loseNameLocked(other)
	}
	if at != 0 {
		t.moveLocked(at, dir, name)
	} else {
		t.linkLocked(t.append(row{node: node, parent: dir, process: t.process, kind: uint8(kind >> 12)}, name))
	}
	t.cleanLocked()
}

// The rows of a table are found by number and by name: they are linked to others with the same hash, and to those of the same
// directory. All here is called with the table's lock.

const golden = 0x9e3779b97f4a7c15 // spreads numbers that are alike

func (t *nodeTable) nodeSlot(node uint64) *uint32 {
	return &t.byNode[int(node*golden>>32)&(len(t.byNode)-1)]
}

func (t *nodeTable) nameSlot(dir uint64, name string) *uint32 {
	return &t.byName[int((maphash.String(t.seed, name)+dir*golden)>>32)&(len(t.byName)-1)]
}

func nextNode(r *row) *uint32 { return &r.nextNode }
func nextName(r *row) *uint32 { return &r.nextName }

func (t *nodeTable) findLocked(node uint64) uint32 {
	at := *t.nodeSlot(node)
	for at != 0 && t.row(at).node != node {
		at = t.row(at).nextNode
	}
	return at
}

func (t *nodeTable) findNameLocked(dir uint64, name string) uint32 {
	at := *t.nameSlot(dir, name)
	for at != 0 && (t.row(at).parent != dir || t.row(at).name() != name) {
		at = t.row(at).nextName
	}
	return at
}

// linkLocked makes a row be found.
func (t *nodeTable) linkLocked(at uint32) {
	t.linkNodeLocked(at)
	t.linkNameLocked(at)
}

func (t *nodeTable) linkNodeLocked(at uint32) {
	r := t.row(at)
	slot := t.nodeSlot(r.node)
	r.nextNode, *slot = *slot, at
	t.count++
	t.live += int64(r.size())
	if r.used {
		t.used++
	}
}

func (t *nodeTable) linkNameLocked(at uint32) {
	r := t.row(at)
	if r.parent == 0 {
		return
	}
	slot := t.nameSlot(r.parent, r.name())
	r.nextName, *slot = *slot, at
	r.next, r.prev = 0, 0
	if dir := t.findLocked(r.parent); dir != 0 {
		d := t.row(dir)
		if r.next = d.first; r.next != 0 {
			t.row(r.next).prev = at
		}
		d.first = at
	}
}

// unlinkLocked makes a row be found no longer.
func (t *nodeTable) unlinkLocked(at uint32) {
	t.unlinkNameLocked(at)
	t.unlinkNodeLocked(at)
}

func (t *nodeTable) unlinkNodeLocked(at uint32) {
	r := t.row(at)
	t.cutLocked(t.nodeSlot(r.node), at, nextNode)
	t.count--
	t.live -= int64(r.size())
	if r.used {
		t.used--
	}
}

func (t *nodeTable) unlinkNameLocked(at uint32) {
	r := t.row(at)
	if r.parent == 0 {
		return
	}
	t.cutLocked(t.nameSlot(r.parent, r.name()), at, nextName)
	if r.prev != 0 {
		t.row(r.prev).next = r.next
	} else if dir := t.findLocked(r.parent); dir != 0 && t.row(dir).first == at {
		t.row(dir).first = r.next
	}
	if r.next != 0 {
		t.row(r.next).prev = r.prev
	}
}

// cutLocked takes a row out of a chain.
func (t *nodeTable) cutLocked(from *uint32, at uint32, next func(*row) *uint32) {
	for *from != at {
		from = next(t.row(*from))
	}
	*from = *next(t.row(at))
}

func (t *nodeTable) loseNameLocked(at uint32) {
	t.unlinkNameLocked(at)
	t.row(at).parent = 0
}

// moveLocked writes a row anew, at the end, with a name.
func (t *nodeTable) moveLocked(at uint32, dir uint64, name string) {
	t.unlinkLocked(at)
	old := t.row(at)
	r := *old
	r.parent = dir
	t.linkLocked(t.append(r, name))
	old.node = 0
}

// cleanLocked gives a little memory back when a third of the ring is of nodes that the kernel forgot. It is called after each change,
// which adds much less.
func (t *nodeTable) cleanLocked() {
	if t.size() > minRing && t.size() > t.live*3/2 {
		for at, r := range t.segment(t.begin) {
			t.moveLocked(at, r.parent, r.name())
		}
		t.dropOldest()
	}
}

// indexLocked links all rows anew: when another process wrote them, or when there are too many for the number of hashes.
func (t *nodeTable) indexLocked() {
	hashes := 1024
	for hashes <= t.count {
		hashes *= 2
	}
	t.byNode, t.byName = make([]uint32, hashes), make([]uint32, hashes)
	t.count, t.used, t.live = 0, 0, 0
	for at, r := range t.all() {
		if old := t.findLocked(r.node); old != 0 { // a process was killed when it moved the row
			t.unlinkNodeLocked(old)
			t.row(old).node = 0
		}
		r.first = 0
		t.linkNodeLocked(at)
	}
	for at := range t.all() {
		t.linkNameLocked(at)
	}
	if t.count > hashes {
		t.indexLocked()
	}
}

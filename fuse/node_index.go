package fuse

import "hash/maphash"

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

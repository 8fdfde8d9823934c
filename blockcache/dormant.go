package blockcache

import (
	"math"
	"slices"
)

// A packed file has an entry, a body and a block only while somebody holds it. Otherwise it is dormant: just a row of its directory.
// Both changes happen under fileTable.files and do no I/O, because the checksums stay in the head of the record. So whoever works on an
// entry that may be packed holds it, by a [File] or by [fileTable.hold]. An entry that went dormant is retired, and its body gone.
//
// A crash may leave a file in two directories. The second row stays dormant until it is evicted or the file is dropped.

// hold returns the entry of an id, or nil. The caller releases it.
func (ft *fileTable) hold(id int64) *entry {
	ft.files.RLock()
	e := ft.files.byID[id].held()
	dormant := e == nil && slices.ContainsFunc(ft.dirs, func(d *dir) bool { return d.hasDormant(id) })
	ft.files.RUnlock()
	if !dormant {
		return e
	}
	ft.files.Lock()
	defer ft.files.Unlock()
	return ft.findLocked(id).held()
}

// held counts a handle on an entry, which may be nil.
func (e *entry) held() *entry {
	if e != nil {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.mu.handles++
	}
	return e
}

// release ends a handle on an entry, which may be nil.
func (ft *fileTable) release(e *entry) {
	if e == nil {
		return
	}
	e.mu.Lock()
	e.mu.handles--
	idle := e.mu.handles == 0 && (e.mu.body == nil || e.mu.body.packed != nil)
	e.mu.Unlock()
	if idle {
		ft.forgetIdle(e)
	}
}

// findLocked returns the entry of an id, or nil. It activates a dormant file. The caller holds fileTable.files.
func (ft *fileTable) findLocked(id int64) *entry {
	if e := ft.files.byID[id]; e != nil {
		return e
	}
	for _, d := range ft.dirs {
		if e := d.activate(id); e != nil {
			ft.files.byID[id] = e
			return e
		}
	}
	return nil
}

func (d *dir) hasDormant(id int64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.rows.dormant(id) != nil
}

// activate makes the entry of a dormant file, or returns nil.
func (d *dir) activate(id int64) *entry {
	d.mu.Lock()
	defer d.mu.Unlock()
	t := &d.mu.rows
	r := t.dormant(id)
	if r == nil {
		return nil
	}
	e := &entry{info: t.info(r)}
	e.share.Store(t.shares.value(uint32(r.share)))
	e.assigned.Store(r.is(rowAssigned))
	e.mu.body = newPackedBody(e, d, &packed{t.pack, r.extent()}, r.is(rowNear))
	e.mu.body.pinned.Store(r.is(rowPinned))
	k := e.mu.body.blocks.Get(0)
	k.use, k.standing = d.useLocked(r), r.standing()
	t.activate(r, k)
	return e
}

// deactivateLocked makes the file of a body dormant, if it can be. The caller holds fileTable.files and entry.mu.
func (b *body) deactivateLocked() {
	if b.packed == nil || b.pins > 0 {
		return
	}
	d, e, k := b.dir, b.entry, b.blocks.Get(0)
	d.mu.Lock()
	defer d.mu.Unlock()
	t, r := &d.mu.rows, k.row
	share := t.shares.number(e.share.Load())
	if r == nil || t.pack != b.packed.pack || share > math.MaxUint16 {
		return
	}
	r.setStanding(k.standing)
	r.use, r.put, r.share = k.use.encode(), uint32(k.use.put/pageSize), uint16(share)
	r.set(rowNear, k.near.Load())
	r.set(rowPinned, b.pinned.Load())
	r.set(rowAssigned, e.assigned.Load())
	t.deactivate(r)
	k.retired.Store(true)
	b.gone, e.mu.body, e.mu.retired = true, nil, true
}

// encode is the use of a packed file in a row: first+1, above five bits each for the chunks that were read and that were not.
func (u use) encode() uint32 {
	chunks := func(bytes int64) uint32 { return uint32(min((bytes+ChunkSize-1)/ChunkSize, 31)) }
	return uint32(u.first+1)<<10 | chunks(u.read)<<5 | chunks(u.unread)
}

// useLocked is the use of a row that is not active.
func (d *dir) useLocked(r *row) use {
	now := d.mu.put / pageSize
	return use{
		first: int64(r.use>>10) - 1, read: int64(r.use>>5&31) * ChunkSize, unread: int64(r.use&31) * ChunkSize,
		put: (now - int64(uint32(now)-r.put)) * pageSize,
	}
}

// withBlock calls do with a candidate whose block is set, unless that is gone. It returns the bytes that were freed.
func (ft *fileTable) withBlock(v candidate, do func(candidate) int64) (freed int64) {
	if v.block != nil {
		return do(v)
	}
	e := ft.hold(v.file)
	if e == nil {
		return 0
	}
	defer ft.release(e)
	if freed = v.dir.dropDormant(v.file); freed > 0 {
		return freed // a second copy
	}
	for _, v.block = range e.blocksIn(0, 1) {
		if v.block.body.dir == v.dir {
			return do(v)
		}
	}
	return 0
}

// dropDormant removes a file if it is dormant, and returns the space that it took.
func (d *dir) dropDormant(id int64) (freed int64) {
	d.mu.Lock()
	r := d.mu.rows.dormant(id)
	if r == nil || d.isHung() {
		d.mu.Unlock()
		return 0
	}
	p := packed{d.mu.rows.pack, r.extent()}
	d.mu.rows.remove(r)
	d.mu.Unlock()
	d.packer.removeRecord(id, p)
	d.changes.note(blockKey{id, 0})
	return p.at.Size
}

// loss counts files that are gone.
type loss struct{ files, bytes int64 }

// forgetDormant removes the rows of all dormant files, whose pack is given up. It returns the space that they took.
func (d *dir) forgetDormant(lost *loss) (freed int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	t := &d.mu.rows
	t.pack = nil
	for r := range t.all() {
		if !r.is(rowActive) {
			lost.files, lost.bytes, freed = lost.files+1, lost.bytes+r.length(), freed+nameSpace+r.bytes()
			d.changes.note(blockKey{r.file, 0})
			t.remove(r)
		}
	}
	return freed
}

// Bytes of memory that a cached block takes at most, with its part of the history.
const (
	packedMemory = 100
	blockMemory  = 1300 // any other, as if it were a file of its own
)

// shareMemory gives each directory its part of the memory, by its quota.
func shareMemory(dirs []*dir, memory int64) {
	var quotas float64
	for _, d := range dirs {
		quotas += float64(d.quota.Load())
	}
	for _, d := range dirs {
		part := (15*float64(d.quota.Load())/quotas + 1/float64(len(dirs))) / 16 // a small fast tier gets some, too
		d.memory = min(int64(part*float64(memory)), math.MaxInt32*packedMemory)
	}
}

// memoryLimitLocked is how many bytes the directory holds when files like its present ones have used up its memory. As a limit
// like the quota, it has the policy and the watermarks apply to memory, too.
func (d *dir) memoryLimitLocked() int64 {
	t := &d.mu.rows
	taken := int64(t.packed)*packedMemory + int64(t.count-t.packed)*blockMemory
	if d.memory == 0 || taken <= d.memory/2 {
		return math.MaxInt64
	}
	return int64(float64(d.mu.used) * float64(d.memory) / float64(taken))
}

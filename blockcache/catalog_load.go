package blockcache

import (
	"cmp"
	"os"
	"slices"

	"goosefs/blockcache/pack"
)

// restoration is a directory's catalog while the cache is opened. Packed files become rows at once. They are ranked at the end,
// together with the other blocks that were found on the disk.
type restoration struct {
	dir     *dir
	pack    *packFile              // nil: there is none
	inPack  bool                   // the entries that come are about that pack
	files   map[int64][]savedBlock // those that are not packed
	changed map[int64]bool
	classes []int8   // by row
	seen    []uint64 // see [restoration.mayRepeat]

	snapshot     int64  // its size; 0: it has not ended
	touches, now uint64 // the latest times
}

// loadCatalog opens the pack of a directory and reads its catalog.
func (pk *packer) loadCatalog() (*restoration, error) {
	pk.mu.Lock()
	defer pk.mu.Unlock()
	pk.mu.cluster = pk.dir.cluster
	p, err := pk.openPack()
	if err != nil {
		return nil, err
	}
	_ = os.Remove(pk.dir.catalogPath() + tempSuffix)
	r := &restoration{dir: pk.dir, pack: p, files: map[int64][]savedBlock{}, changed: map[int64]bool{}}
	l := &pk.mu.catalog
	if file, err := pk.open(pk.dir.catalogPath(), os.O_RDWR); err == nil {
		l.file, l.size = file, readEntries(file, headerEntry(pk.dir.storeID, pk.dir.cluster), r.take)
		l.snapshot, l.stale = r.snapshot, file.Truncate(l.size) != nil
		pk.dir.chargeState(&l.charged, pk.dir.unpaid(l.size), true)
	}
	if l.file != nil && r.snapshot == 0 { // without the log, nothing says which of its files are gone
		pk.log.Warn("the catalog of a cache directory is damaged, and is rebuilt", "path", pk.dir.catalogPath())
		pk.removeCatalogLocked()
		pk.dir.mu.rows, r.files = rows{}, nil
	}
	if p != nil {
		r.placeRecords()
		pk.usePackLocked(p)
	}
	return r, nil
}

// take applies an entry.
func (r *restoration) take(kind byte, n *entryNumbers, end int64) {
	t := &r.dir.mu.rows
	switch kind {
	case entryPack:
		if r.inPack = r.pack != nil && r.pack.header.Salt == n[0]; r.inPack {
			t.fit(int(min(n[1], uint64(r.pack.size/pageSize))))
		}
	case entryPolicy:
		if a := r.dir.adaptive; a != nil {
			r.now = max(r.now, a.resume(n))
		}
	case entryPacked, entryBlock:
		r.takeBlock(kind, savedBlockOf(n))
	case entryEnd:
		r.snapshot = end
	case entryRemoved:
		if old := t.dormant(int64(n[0])); r.inPack && old != nil && old.extent().At == int64(n[1])*pageSize {
			t.remove(old)
		}
	case entryChanged:
		r.changed[int64(n[0])] = true
	}
}

func (r *restoration) takeBlock(kind byte, s savedBlock) {
	r.touches, r.now = max(r.touches, s.touched), max(r.now, s.last)
	switch t := &r.dir.mu.rows; {
	case s.info.validate() != nil || s.place < 0:
	case kind == entryBlock:
		r.files[s.info.ID] = append(r.files[s.info.ID], s)
	case r.inPack && pack.Fits(s.info.Length) && s.info.Length <= s.info.BlockSize:
		if r.mayRepeat(s.info.ID) {
			if old := t.dormant(s.info.ID); old != nil { // it was cached during the snapshot
				t.remove(old)
			}
		}
		r.fill(t.addPacked(s.info, s.place*pageSize), s)
	}
}

// mayRepeat notes a file, and reports whether it may have come before. A bit for each hash spares most lookups, which miss the processor's caches.
func (r *restoration) mayRepeat(file int64) bool {
	if r.seen == nil {
		r.seen = make([]uint64, 1+len(r.dir.mu.rows.buckets)/4)
	}
	hash := mix(uint64(file))
	word, bit := &r.seen[hash/64%uint64(len(r.seen))], uint64(1)<<(hash%64)
	had := *word&bit != 0
	*word |= bit
	return had
}

// fill gives a row its saved state. Its next read begins another use.
func (r *restoration) fill(to *row, s savedBlock) {
	to.touched, to.last, to.lasted, to.distance, to.earlier = s.touched, s.last, s.lasted, s.distance, s.earlier
	to.set(rowProven, s.proven)
	to.set(rowNear, s.class == nearClass)
	u := use{first: anyOffset}
	if s.read {
		u.read = ChunkSize
	}
	to.use = u.encode()
	for len(r.classes) <= int(to.id) {
		r.classes = append(r.classes, 0)
	}
	r.classes[to.id] = int8(s.class)
}

// placeRecords accounts for the packed files, forgets those that cannot be where they were, and prepares the recovery.
func (r *restoration) placeRecords() {
	d, p := r.dir, r.pack
	known := int64(packOverhead)
	for row := range d.mu.rows.all() {
		if at := row.extent(); at.End() <= p.size && p.space.Found(at) {
			known += at.Size
			continue
		}
		d.mu.rows.remove(row)
		d.packer.mu.catalog.stale = true
	}
	p.records, p.unknown = d.mu.rows.packed+1, max(0, p.unknown-known)
	d.charge(known + p.unknown + nameSpace*int64(d.mu.rows.packed))
	p.space.Fence(p.size)
	d.packer.recovery = &recovery{pack: p, gap: pack.Extent{At: pageSize}, end: (p.size + pageSize - 1) / pageSize * pageSize}
}

// recall gives the blocks of a body the rows that they had.
func (r *restoration) recall(b *body) {
	for _, s := range r.files[b.entry.info.ID] {
		b.cataloged.Store(true)
		if k := b.blocks.Get(s.place); k != nil && !b.gone && s.info == b.entry.info && !b.kept.Load() && k.near.Load() == (s.class == nearClass) {
			r.fill(k.rows().of(k), s)
			k.use, k.standing = r.dir.useLocked(k.row), k.row.standing()
		}
	}
}

// rank hands all rows to the policy, in the order of their last touch.
func (r *restoration) rank() {
	type touch struct {
		at  uint64
		row rowID
	}
	d, t := r.dir, &r.dir.mu.rows
	order := make([]touch, 0, t.count)
	for row := range t.all() {
		order = append(order, touch{row.touched, row.id})
	}
	slices.SortFunc(order, func(a, b touch) int { return cmp.Compare(a.at, b.at) })
	for _, o := range order {
		if class := int(r.classes[o.row]); class == nearClass {
			t.move(t.at(o.row), &d.mu.near)
		} else {
			d.mu.policy.restore(t.at(o.row), class)
		}
	}
}

// Reading the index of each pair would cost a start several seeks for each. So a pair that the catalog lists as complete, and that
// has both its names, comes into service without: its index is read when the file is first used, evicted or scrubbed. Only copies
// are not ranked, so they are not in the catalog, and a start reads their indexes.

// fewPairs are read at the start all the same.
const fewPairs = 64

// deferredBody returns such a body, or nil.
func (r *restoration) deferredBody(id int64) *body {
	saved := r.files[id]
	if len(r.files) <= fewPairs || len(saved) == 0 || r.changed[id] {
		return nil
	}
	info := saved[0].info
	blocks := info.blockOf(info.chunks()-1) + 1
	if int64(len(saved)) != blocks {
		return nil
	}
	b := newBody(&entry{info: info}, r.dir)
	b.deferred.Store(true)
	b.charge = overhead(info, r.dir.quota.Load()) + (indexSize(info)-1)/pageSize*pageSize
	for _, s := range saved {
		if !s.complete || s.info != info || s.place >= blocks || b.blocks.Get(s.place) != nil {
			return nil
		}
		k := &block{body: b, index: s.place}
		k.bytes = k.length()
		k.near.Store(s.class == nearClass)
		b.charge += k.charge.Add((k.bytes + pageSize - 1) / pageSize * pageSize)
		b.blocks.Set(k.index, k)
	}
	return b
}

// readDeferred reads the index of a body if that is still to do, and reports whether the body can be used. If the catalog was
// wrong, the body is replaced by what is on the disk. The caller holds no lock of its entry.
func (ft *fileTable) readDeferred(b *body) bool {
	if b == nil || !b.deferred.Load() {
		return true
	}
	if !b.dir.isHung() {
		ft.openFailed(b, ft.readIndex(b))
	}
	return !b.deferred.Load()
}

func (ft *fileTable) readIndex(b *body) error {
	e, d := b.entry, b.dir
	e.names.Lock()
	defer e.names.Unlock()
	if e.body() != b || !b.deferred.Load() {
		return nil
	}
	l, err := ft.loadPair(d, e.info.ID)
	if err != nil || l.body == nil || l.body.entry.info != e.info {
		return cmp.Or(err, errLength)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	switch found := l.body; {
	case b.gone:
	case found.bytesLocked() == e.info.Length && !found.kept.Load():
		b.pages, b.paid, b.written = found.pages, found.paid, found.written
		b.deferred.Store(false)
	default:
		keys, _ := b.detachLocked()
		ft.fds.forget(b)
		found.entry, e.mu.body, b.successor = e, found, found
		found.pinned.Store(b.pinned.Load())
		found.countKept(found.kept.Load())
		d.charge(found.charge - b.charge)
		ft.rankFound(found)
		ft.noteAll(keys)
	}
	return nil
}

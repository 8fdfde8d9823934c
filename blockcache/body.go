package blockcache

import (
	"iter"
	"maps"
	"sync"
	"sync/atomic"
)

// entry is what the cache knows of one file id: while somebody has acquired it,
// or while something of it is on disk and it is not dormant.
type entry struct {
	info      FileInfo
	share     atomic.Pointer[share]     // nil: it is in none
	assigned  atomic.Bool               // see [Cache.Unassigned]
	verifyAll atomic.Bool               // see [Cache.CheckShared]
	wanted    atomic.Int32              // handles on which [File.Want] was called
	awaited   atomic.Pointer[[]awaited] // replaced under mu, never changed

	// names is held while the file's pair on disk is made, opened, punched or
	// unlinked, so that a pair never meets the names of its predecessor.
	names sync.Mutex

	mu struct {
		sync.Mutex
		handles int
		body    *body // nil while nothing is on disk
		retired bool  // another entry has the id now; this one stays empty
		// unlinking is held against forgetting the entry while its files are being
		// unlinked: another entry of the id would make its own by the same names.
		unlinking int
	}
}

// body is one pair of files on disk, one sealed file, or one record in a pack. It is left behind, gone, when the pair is
// unlinked or its directory fails; calls that are under way finish on it, and
// what they return is still verified. All fields but the first four are guarded
// by entry.mu.
type body struct {
	entry  *entry
	dir    *dir
	seal   uint64  // of a file without an index, see sealed.go; 0: it has one
	packed *packed // its place in a pack, see packed.go; nil: it has files of its own

	successor *body // that has taken its place, with the same bytes

	pages  smallMap[int64, *page]
	paid   []bool // index pages that are allocated on disk
	blocks smallMap[int64, *block]
	charge int64 // bytes reserved in dir for all of the pair
	pins   int   // calls under way
	gone   bool

	trusted   int64       // chunks that were written or verified since the cache was opened, see verify.go
	written   int64       // when the data file was last changed by us, by its own time of change
	adopted   int64       // mtime of a data file that still has its writer's name, see create.go; 0: it has none
	writing   int         // claims that are being written
	shared    atomic.Bool // a descriptor was handed out and may be open, see shared.go
	kept      atomic.Bool // the only copy: never evicted, see create.go
	spare     atomic.Bool // it is kept, and another worker keeps it too, see near.go
	badSector atomic.Bool // the disk could not read a chunk, see scrub.go
	counted   atomic.Bool // in the keptBytes of its directory
	pinned    atomic.Bool // never evicted until somebody says so, see [Cache.Pin]
	cataloged atomic.Bool // the catalog may list it as complete
	deferred  atomic.Bool // its index has not been read yet, and it has no pages, see catalog_load.go
	// witness stays open from the unlink on, to notice a holder elsewhere.
	witness *pair
}

// page is the part of an index that is one page on disk.
type page struct {
	slots   []uint64
	used    int                    // slots that are not absent
	trusted [pageSlots / 64]uint64 // a bit for each slot
}

// block is a block of which something is, or is about to be, on disk. pins and
// charge change under entry.mu only and may be read without.
type block struct {
	body     *body
	index    int64
	bytes    int64        // present; entry.mu
	evicting bool         // the evictor owns it; entry.mu
	pins     atomic.Int32 // calls under way
	charge   atomic.Int64 // bytes allocated for its chunks
	streamed atomic.Int64 // bytes of long reads, see disk.go
	near     atomic.Bool  // a near copy, see near.go; set under entry.mu
	retired  atomic.Bool  // never to be ranked again; set under dir.mu
	row      *row         // nil: it is not ranked; dir.mu
	use      use          // dir.mu
	standing standing     // dir.mu
}

func newBody(e *entry, d *dir) *body {
	pages := (headerSlots + e.info.chunks() + pageSlots - 1) / pageSlots
	b := &body{entry: e, dir: d, paid: make([]bool, pages)}
	b.paid[0] = true
	return b
}

// overhead is what a pair takes beside its chunks and its further index pages:
// the first page, two names, and the extents of a data file full of holes, of
// which there can be no more than chunks within the quota.
func overhead(i FileInfo, quota int64) int64 {
	const extentsPerPage, inlineChunks = 340, 8
	n := int64(pageSize + nameSpace)
	if c := min(i.chunks(), quota/ChunkSize); c > inlineChunks {
		n += (c/extentsPerPage + 1) * pageSize
	}
	return n
}

// nameSpace is what a body's names take in their folder.
const nameSpace = 128

// allocated is what a chunk takes on disk.
func allocated(i FileInfo, chunk int64) int64 {
	return (i.chunkLen(chunk) + pageSize - 1) / pageSize * pageSize
}

// whole is what the file takes when all of it is cached.
func whole(i FileInfo) int64 {
	return overhead(i, maxLength) + indexSize(i)/pageSize*pageSize + (i.Length+pageSize-1)/pageSize*pageSize
}

// Share is what part of the directory that it lies in, or of the largest, the file would take if all of it were cached.
func (f *File) Share() float64 {
	e := f.entry
	b := e.body()
	var limit int64
	for _, d := range f.cache.dirs {
		if b == nil && d != f.cache.spool || b != nil && b.dir == d {
			limit = max(limit, d.state().limit)
		}
	}
	return float64(whole(e.info)) / float64(max(limit, 1))
}

func slotOf(chunk int64) (page, slot int64) {
	return (headerSlots + chunk) / pageSlots, (headerSlots + chunk) % pageSlots
}

// slotLocked is a chunk's record or state.
func (b *body) slotLocked(chunk int64) uint64 {
	p, s := slotOf(chunk)
	if page := b.pages.Get(p); page != nil {
		return page.slots[s]
	}
	return absent
}

// setSlotLocked gives a chunk another record or state, which nobody has verified yet.
func (b *body) setSlotLocked(chunk int64, to uint64) {
	p, s := slotOf(chunk)
	pg := b.pages.Get(p)
	if pg == nil {
		if to == absent {
			return
		}
		pg = &page{slots: make([]uint64, min(pageSlots, headerSlots+b.entry.info.chunks()-p*pageSlots))}
		b.pages.Set(p, pg)
	}
	if pg.trusted[s/64]&(1<<(s%64)) != 0 {
		pg.trusted[s/64] &^= 1 << (s % 64)
		b.trusted--
	}
	if pg.slots[s] != absent {
		pg.used--
	}
	if to != absent {
		pg.used++
	}
	pg.slots[s] = to
	if pg.used == 0 {
		b.pages.Delete(p)
	}
}

// inUse reports whether a block cannot be evicted now.
func (k *block) inUse() bool { return k.pins.Load() > 0 || k.body.shared.Load() || k.isPinned() }

// pinLocked keeps a block from being evicted until unpinLocked.
func (b *body) pinLocked(index int64) *block {
	k := b.blocks.Get(index)
	if k == nil {
		k = &block{body: b, index: index}
		b.blocks.Set(index, k)
	}
	k.pins.Add(1)
	b.pins++
	return k
}

// unpinLocked ends a call. If last is true the body is gone and this was the
// last call on it: the caller retires it. If empty is true nothing is on disk
// but an index: the caller unlinks it.
func (b *body) unpinLocked(k *block) (last, empty bool) {
	k.pins.Add(-1)
	b.pins--
	b.sweepLocked(k)
	return b.gone && b.pins == 0, !b.gone && b.blocks.Len() == 0
}

// sweepLocked forgets a block of which nothing is left.
func (b *body) sweepLocked(k *block) {
	if k.pins.Load() == 0 && k.charge.Load() == 0 && !k.evicting && b.blocks.Get(k.index) == k {
		b.blocks.Delete(k.index)
		b.dir.retire(k)
	}
}

// bytesLocked is how much of the file is present.
func (b *body) bytesLocked() (n int64) {
	for _, k := range b.blocks.All() {
		n += k.bytes
	}
	return n
}

// smallMap is a map that allocates nothing for its first entry. The zero value is empty. After a copy, only one of the two may be used;
// see [smallMap.Clone].
//
// Go's map takes two objects and room for eight entries. Caches hold millions of files that have one block each, so such maps would be
// a third of their memory, and of the garbage collector's work.
type smallMap[K comparable, V any] struct {
	key   K
	value V
	used  bool // key and value are an entry
	rest  map[K]V
}

// Get returns the value of a key, or the zero value.
func (m smallMap[K, V]) Get(key K) V {
	if m.used && m.key == key {
		return m.value
	}
	return m.rest[key]
}

// Set adds an entry, or replaces its value.
func (m *smallMap[K, V]) Set(key K, value V) {
	_, inRest := m.rest[key]
	switch {
	case !inRest && (!m.used || m.key == key):
		m.key, m.value, m.used = key, value, true
	case m.rest == nil:
		m.rest = map[K]V{key: value}
	default:
		m.rest[key] = value
	}
}

// Delete removes the entry of a key, if there is one.
func (m *smallMap[K, V]) Delete(key K) {
	if m.used && m.key == key {
		*m = smallMap[K, V]{rest: m.rest}
		return
	}
	delete(m.rest, key)
}

// Len returns the number of entries.
func (m smallMap[K, V]) Len() int {
	if m.used {
		return 1 + len(m.rest)
	}
	return len(m.rest)
}

// All yields the entries in no particular order. Entries may be deleted meanwhile.
func (m smallMap[K, V]) All() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		if m.used && !yield(m.key, m.value) {
			return
		}
		for key, value := range m.rest {
			if !yield(key, value) {
				return
			}
		}
	}
}

// Clone returns a shallow copy.
func (m smallMap[K, V]) Clone() smallMap[K, V] {
	m.rest = maps.Clone(m.rest)
	return m
}

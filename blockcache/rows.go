package blockcache

import (
	"cmp"
	"iter"
	"math"
	"math/bits"
	"slices"

	"goosefs/blockcache/pack"
)

// rows is the table of the ranked blocks of a directory. The queues of the policy link its rows by their numbers, so it has no
// pointers for the garbage collector to follow. dir.mu guards it. The zero value is empty.
//
// A row is all that is in memory of a packed file that nobody uses: such a file is dormant (dormant.go). Any other row is active:
// it has a [block], whose fields count, and the row has copies of those that the queues need.
type rows struct {
	chunks []*[chunkRows]row
	made   rowID // the highest number
	free   rowID // the first of a list through row.next
	count  int

	active map[rowID]*block
	queues []*queue // those with rows; see row.queue

	pack    *packFile // that the dormant files are in; nil: there are none
	packed  int       // rows
	buckets []rowID   // hash table of packed rows by file, chained through row.next; the length is a power of two

	blockSizes dictionary[int64]
	shares     dictionary[*share]
}

// rowID is the number of a row, from 1 on. 0 is none.
type rowID uint32

const chunkRows = 1024

// row is one block, in 72 bytes.
type row struct {
	file    int64  // 0: the row is free
	size    uint64 // of a packed file: its first page, above lengthBits of its length. Otherwise what it counts for in its queue
	touched uint64 // as of resources.touches
	last    uint64 // see [standing]

	id, colder, hotter, next rowID

	blockSize uint32 // in rows.blockSizes; 0: the file's length
	use       uint32 // see [use.encode]
	put       uint32 // use.put in pages; it wraps

	lasted, distance, earlier roughly // see [standing]; lasted is from began to last

	queue uint16 // its place in rows.queues, from 1 on; 0: it is in none
	share uint16 // in rows.shares
	flags rowFlags
}

const lengthBits = 20 // see [pack.Below]

type rowFlags uint8

const (
	rowPacked rowFlags = 1 << iota
	rowActive
	rowNear
	rowProven
	rowPinned
	rowAssigned
)

func (r *row) is(f rowFlags) bool { return r.flags&f != 0 }

func (r *row) set(f rowFlags, on bool) {
	if r.flags &^= f; on {
		r.flags |= f
	}
}

func packedSize(at, length int64) uint64 { return uint64(at/pageSize<<lengthBits | length) }

// length and extent are those of a packed file.
func (r *row) length() int64 { return int64(r.size % (1 << lengthBits)) }

func (r *row) extent() pack.Extent {
	return pack.Extent{At: int64(r.size>>lengthBits) * pageSize, Size: pack.Size(r.length())}
}

// bytes is what the block counts for in its queue.
func (r *row) bytes() int64 {
	if r.is(rowPacked) {
		return pack.Size(r.length())
	}
	return int64(r.size)
}

func (r *row) standing() standing {
	return standing{began: r.last - min(r.last, r.lasted.value()), last: r.last, distance: r.distance.value(), earlier: r.earlier.value(), proven: r.is(rowProven)}
}

func (r *row) setStanding(s standing) {
	r.last, r.lasted, r.distance, r.earlier = s.last, rough(s.last-s.began), rough(s.distance), rough(s.earlier)
	r.set(rowProven, s.proven)
}

// roughly is a floating-point number with nine significant bits.
type roughly uint16

func rough(n uint64) roughly    { return roughly(math.Float32bits(float32(n)) >> 15) }
func (r roughly) value() uint64 { return uint64(math.Float32frombits(uint32(r) << 15)) }

// dictionary numbers the few distinct values of a column. The zero value of T is 0.
type dictionary[T comparable] struct {
	values  []T
	numbers map[T]uint32
}

func (d *dictionary[T]) number(v T) uint32 {
	var zero T
	n := d.numbers[v]
	if n == 0 && v != zero {
		if d.numbers == nil {
			d.numbers = map[T]uint32{}
		}
		d.values = append(d.values, v)
		n = uint32(len(d.values))
		d.numbers[v] = n
	}
	return n
}

func (d *dictionary[T]) value(n uint32) (v T) {
	if n == 0 {
		return v
	}
	return d.values[n-1]
}

// at returns a row, or nil for 0.
func (t *rows) at(id rowID) *row {
	if id == 0 {
		return nil
	}
	return &t.chunks[id/chunkRows][id%chunkRows]
}

// add returns a new row of a file.
func (t *rows) add(file int64) *row {
	id := t.free
	if id != 0 {
		t.free = t.at(id).next
	} else {
		t.made++
		if id = t.made; int(id/chunkRows) == len(t.chunks) {
			t.chunks = append(t.chunks, new([chunkRows]row))
		}
	}
	t.count++
	r := t.at(id)
	*r = row{file: file, id: id}
	return r
}

// addPacked returns a new row of a file that is at an offset of the pack.
func (t *rows) addPacked(info FileInfo, at int64) *row {
	t.packed++
	t.fit(t.packed)
	r := t.add(info.ID)
	r.flags, r.size = rowPacked, packedSize(at, info.Length)
	if info.BlockSize != info.Length {
		r.blockSize = t.blockSizes.number(info.BlockSize)
	}
	t.chain(r)
	return r
}

// fit makes the hash table large enough for so many packed rows.
func (t *rows) fit(packed int) {
	if packed <= 2*len(t.buckets) {
		return
	}
	t.buckets = make([]rowID, 1<<bits.Len(uint(packed/2)))
	for r := range t.all() {
		if r.is(rowPacked) {
			t.chain(r)
		}
	}
}

func (t *rows) bucket(file int64) *rowID {
	return &t.buckets[mix(uint64(file))&uint64(len(t.buckets)-1)]
}

func (t *rows) chain(r *row) {
	first := t.bucket(r.file)
	r.next, *first = *first, r.id
}

// dormant returns the row of a dormant file, or nil.
func (t *rows) dormant(file int64) *row {
	if t.packed == 0 {
		return nil
	}
	r := t.at(*t.bucket(file))
	for r != nil && (r.file != file || r.is(rowActive)) {
		r = t.at(r.next)
	}
	return r
}

// remove frees a row.
func (t *rows) remove(r *row) {
	t.unlink(r)
	t.deactivate(r)
	if r.is(rowPacked) {
		link := t.bucket(r.file)
		for *link != r.id {
			link = &t.at(*link).next
		}
		*link = r.next
		t.packed--
	}
	t.count--
	id := r.id
	*r = row{next: t.free}
	t.free = id
}

// of returns the row of a block, and adds it if there is none.
func (t *rows) of(k *block) *row {
	switch b := k.body; {
	case k.row != nil:
	case b.packed != nil:
		t.activate(t.addPacked(b.entry.info, b.packed.at.At), k)
	default:
		t.activate(t.add(b.entry.info.ID), k)
	}
	return k.row
}

func (t *rows) activate(r *row, k *block) {
	if t.active == nil {
		t.active = map[rowID]*block{}
	}
	t.active[r.id], k.row = k, r
	r.set(rowActive, true)
}

func (t *rows) deactivate(r *row) {
	if k := t.block(r); k != nil {
		k.row = nil
		delete(t.active, r.id)
		r.set(rowActive, false)
	}
}

// block returns the block of an active row, or nil.
func (t *rows) block(r *row) *block {
	if !r.is(rowActive) {
		return nil
	}
	return t.active[r.id]
}

// info describes the file of a packed row.
func (t *rows) info(r *row) FileInfo {
	return FileInfo{ID: r.file, Length: r.length(), BlockSize: cmp.Or(t.blockSizes.value(r.blockSize), r.length())}
}

// inPack reports whether a row is of a file in the pack that is in service.
func (t *rows) inPack(r *row) bool {
	return r.is(rowPacked) && (!r.is(rowActive) || t.block(r).body.packed.pack == t.pack)
}

// all yields the rows that are not free. They may be removed meanwhile.
func (t *rows) all() iter.Seq[*row] {
	return func(yield func(*row) bool) {
		for id := rowID(1); id <= t.made; id++ {
			if r := t.at(id); r.file != 0 && !yield(r) {
				return
			}
		}
	}
}

// selectRows yields what pick makes of the rows of a directory. pick runs under dir.mu, which is released after each chunk; the
// body of the loop runs without it.
func selectRows[T any](d *dir, pick func(*row) (T, bool)) iter.Seq[T] {
	return func(yield func(T) bool) {
		var picked []T
		for chunk := 0; ; chunk++ {
			d.mu.Lock()
			if chunk >= len(d.mu.rows.chunks) {
				d.mu.Unlock()
				return
			}
			picked = picked[:0]
			for i := range chunkRows {
				if r := &d.mu.rows.chunks[chunk][i]; r.file != 0 {
					if v, ok := pick(r); ok {
						picked = append(picked, v)
					}
				}
			}
			d.mu.Unlock()
			for _, v := range picked {
				if !yield(v) {
					return
				}
			}
		}
	}
}

// queue is a list of rows, and their size. The zero value is empty.
type queue struct {
	coldest, hottest *row
	blocks           int
	bytes            int64
	part             *part // of the adaptive policy that it belongs to; nil: none

	rows *rows  // that its rows are of; set by the first
	id   uint16 // see row.queue; 0 while it is empty
}

// rows is the table of the block's directory.
func (k *block) rows() *rows { return &k.body.dir.mu.rows }

// queue is the one that the block is in, or nil.
func (k *block) queue() *queue { return k.rows().queueOf(k.row) }

// unrank frees the row of a block, if it has one.
func (k *block) unrank() {
	if k.row != nil {
		k.rows().remove(k.row)
	}
}

func (t *rows) queueOf(r *row) *queue {
	if r == nil || r.queue == 0 {
		return nil
	}
	return t.queues[r.queue-1]
}

// push moves a block to the hot end of the queue and updates its row.
func (q *queue) push(k *block) {
	t := k.rows()
	r := t.of(k)
	r.setStanding(k.standing)
	t.move(r, q)
}

// move moves a row to the hot end of a queue and updates its size.
func (t *rows) move(r *row, q *queue) {
	t.unlink(r)
	if !r.is(rowPacked) {
		r.size = uint64(t.block(r).charge.Load())
	}
	if q.hottest == nil {
		at := slices.Index(t.queues, nil)
		if at < 0 {
			at, t.queues = len(t.queues), append(t.queues, nil)
		}
		t.queues[at], q.rows, q.id, q.coldest = q, t, uint16(at+1), r
	} else {
		q.hottest.hotter, r.colder = r.id, q.hottest.id
	}
	q.hottest, r.queue = r, q.id
	q.blocks++
	q.bytes += r.bytes()
}

// unlink takes a row out of its queue, if it is in one.
func (t *rows) unlink(r *row) {
	q := t.queueOf(r)
	if q == nil {
		return
	}
	colder, hotter := t.at(r.colder), t.at(r.hotter)
	if colder == nil {
		q.coldest = hotter
	} else {
		colder.hotter = r.hotter
	}
	if hotter == nil {
		q.hottest = colder
	} else {
		hotter.colder = r.colder
	}
	q.bytes -= r.bytes()
	if q.blocks--; q.blocks == 0 {
		t.queues[q.id-1], q.id = nil, 0
	}
	r.queue, r.colder, r.hotter = 0, 0, 0
}

// classes yields the rows of the queues, coldest first; the first queue is class 0.
func classes(queues ...*queue) iter.Seq2[int, *row] {
	return func(yield func(int, *row) bool) {
		for class, q := range queues {
			for r := q.coldest; r != nil; r = q.rows.at(r.hotter) {
				if !yield(class, r) {
					return
				}
			}
		}
	}
}

package blockcache

import (
	"fmt"
	"hash/crc32"
	"iter"
	"math"
	"path/filepath"
	"sync"
	"sync/atomic"

	"goosefs/blockcache/pack"
	"goosefs/internal/host"

	"github.com/gofrs/flock"
)

// tier is a Tier in service.
type tier struct {
	alias     string
	high, low float64
	dirs      []*dir
}

// dir is a directory in service, or failed.
type dir struct {
	path    string
	quota   atomic.Int64 // see [Cache.SetQuota]
	tier    *tier
	lock    *flock.Flock // nil if the directory failed at Open
	storeID int64        // in its indexes: that of the cache, or the spool's own
	trusted bool         // its files may be read without verification, see [Options].TrustDisks
	// cluster is whose file ids lie here; guarded by dirKeeper.cluster.
	cluster string

	checking sync.Mutex  // one at a time looks whether the directory was emptied, see keeper.go
	marks    marks       // guarded by checking
	cleared  atomic.Bool // a folder of it vanished

	durableShards sync.Map // the names of those that were synced since they were made

	packer packer
	watch  diskWatch
	pace   readPace
	queue  readQueue
	seeks  pack.SeekAhead

	changes *changeLog    // of the cache
	kick    chan struct{} // wakes its evictor; holds one
	memory  int64         // that its files may take, see [Options].IndexMemory
	wasRead atomic.Bool   // since the scrubber last looked

	adaptive *adaptive    // mu.policy, if it is that one; guarded by mu
	hot      *fileQueue   // gets the files that are used often; nil: there is no faster tier for them
	spare    atomic.Int64 // bytes of the disk that are left to the [Neighbor]

	turn atomic.Int64 // see [dir.takeTurn]

	evicting   sync.Mutex  // one at a time frees space here
	noPunch    atomic.Bool // the file system cannot punch: evict whole files
	badSectors badSectors
	readErrors atomic.Int32 // in a row; see maxReadErrors
	keptBytes  atomic.Int64 // of its bodies that are kept, see [body.countKept]

	mu struct {
		sync.Mutex
		used     int64 // reserved or on disk; above the quota only while that is being lowered
		limit    int64 // the quota or, if less, what the disk has room for
		earmark  int64 // bytes outside used that only the holder of evicting may reserve
		failed   error
		policy   policy
		put      int64           // bytes that were ever put
		idle     uint64          // blocks that were last touched up to then are not being read
		near     queue           // near copies, which the policy does not know
		shards   map[string]bool // sub-directories of blocks that exist
		pressure pressure
		rows     rows
		state    int64 // bytes within used that the catalog and the history take beyond what rows pay for
		// orphans are unlinked pairs of which somebody holds a descriptor;
		// owed are their bytes.
		orphans []orphan
		owed    int64
	}
}

// orphan is an unlinked data file and what it still takes.
type orphan struct {
	pair   *pair
	charge int64
}

// shard is the sub-directory of blocks for a file; ids alone are too alike.
func shard(id int64) string {
	var b [8]byte
	for i := range b {
		b[i] = byte(id >> (8 * i))
	}
	return shardName(byte(crc32.ChecksumIEEE(b[:])))
}

// dataPath is where a file's data lies; the index is beside it.
func (d *dir) dataPath(id int64) string {
	return filepath.Join(d.path, "blocks", shard(id), fmt.Sprint(id))
}

func (d *dir) indexPath(id int64) string { return d.dataPath(id) + ".idx" }

// release gives back reserved bytes.
func (d *dir) release(n int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.failed == nil {
		d.mu.used -= n
	}
}

// charge counts bytes that are on the disk already.
func (d *dir) charge(n int64) { d.release(-n) }

// full notes that the disk is: the limit is what is used, until measure finds more.
func (d *dir) full() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.setLimitLocked(min(d.mu.limit, d.mu.used))
}

// measure sets the limit by what the disk and the memory have left.
func (d *dir) measure() error {
	free, _, err := host.FreeSpace(d.path)
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.setLimitLocked(min(d.quota.Load(), max(0, d.mu.used+free-d.spare.Load()), d.memoryLimitLocked()))
	return nil
}

func (d *dir) setLimitLocked(limit int64) {
	if limit != d.mu.limit {
		d.mu.limit = limit
		if d.adaptive != nil {
			d.adaptive.limit = limit
		}
		d.mu.policy.resize(int64(d.tier.low * float64(limit)))
	}
}

// touch ranks a block that has become evictable. Only blocks with space on disk are ranked.
func (d *dir) touch(b *block, now uint64) { d.rank(b, now, func() { d.mu.policy.touch(b) }) }

// found ranks a block that was on disk when the cache was opened.
func (d *dir) found(b *block, now uint64) {
	d.rank(b, now, func() {
		b.use.first = anyOffset
		d.mu.policy.found(b)
	})
}

// rank calls tell under dir.mu, if the policy is to know the block.
func (d *dir) rank(b *block, now uint64, tell func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.failed != nil || b.retired.Load() || b.body.kept.Load() {
		return
	}
	r := d.mu.rows.of(b)
	r.touched = now
	if b.near.Load() || b.body.spare.Load() {
		d.mu.near.push(b)
		return
	}
	if b.queue() == &d.mu.near {
		d.mu.rows.unlink(r)
	}
	d.fitLocked(b)
	tell()
	b.use.put = d.mu.put
}

// passingPart is the part of a directory below its high watermark that the adaptive policy leaves to blocks which pass through.
const passingPart = 32

// fitLocked tells the adaptive policy how much room its blocks have, before it is told of b.
func (d *dir) fitLocked(b *block) {
	a := d.adaptive
	if a == nil {
		return
	}
	ranked := a.bytes() + b.charge.Load()
	if b.queue() != nil {
		ranked -= b.row.bytes()
	}
	others := max(0, d.mu.used-d.mu.owed-d.mu.near.bytes-ranked)
	high := int64(d.tier.high * float64(d.mu.limit))
	a.room = high - min(d.mu.limit/passingPart, high/2) - others
}

// evicted tells the adaptive policy that a candidate is gone.
func (d *dir) evicted(v candidate) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.adaptive != nil && v.heat.class != nearClass {
		d.adaptive.evicted(v.block, v.bytes, v.spared)
	}
}

// retire takes a block out of the ranking; it never returns.
func (d *dir) retire(b *block) {
	d.mu.Lock()
	defer d.mu.Unlock()
	b.retired.Store(true)
	b.unrank()
}

// state is the directory as a decision sees it, without candidates.
func (d *dir) state() dirState {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.failed != nil || d.avoided() {
		return dirState{}
	}
	s := dirState{limit: d.mu.limit, used: d.mu.used, owed: d.mu.owed, near: d.mu.near.bytes, steady: d.mu.pressure.steady(), turn: d.turn.Load()}
	for class, b := range d.coldestLocked() {
		s.coldest = heat{class, b.touched}
		break
	}
	if a := d.adaptive; a != nil && s.near == 0 && a.oldest() != nil {
		s.coldest = heat{keptClass, a.oldest().touched} // what passes through does not tell which directory has stale blocks
	}
	return s
}

// cold lists the coldest blocks until those that are neither in use nor busy make up need bytes.
func (d *dir) cold(need int64) []candidate {
	d.mu.Lock()
	defer d.mu.Unlock()
	var list []candidate
	for c := range d.candidatesLocked() {
		if need <= 0 {
			break
		}
		if !c.inUse && !c.busy {
			need -= c.bytes
		}
		list = append(list, c)
	}
	return list
}

// surplus is cold for a round of the evictor. Of the spared blocks, which may be millions, it lists only those above the high watermark.
func (d *dir) surplus(need int64) []candidate {
	if need <= 0 || d.avoided() {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	var list []candidate
	var stuck int64
	left := evictBatch
	above := d.mu.used - d.mu.owed - int64(d.tier.high*float64(d.mu.limit))
	for c := range d.candidatesLocked() {
		if need <= 0 || left == 0 || c.spared && above <= 0 {
			break
		}
		switch {
		case c.busy && d.mu.pressure.steady():
		case c.busy:
			above -= c.bytes
		case !c.inUse:
			need, above, left = need-c.bytes, above-c.bytes, left-1
		case c.heat.class == leavingClass:
			stuck += c.bytes
		}
		if c.busy || !c.inUse { // pinned blocks may be millions, too
			list = append(list, c)
		}
	}
	if d.adaptive != nil {
		d.adaptive.stuck = stuck
	}
	return list
}

// candidatesLocked yields all ranked blocks, the coldest first.
func (d *dir) candidatesLocked() iter.Seq[candidate] {
	return func(yield func(candidate) bool) {
		var h heat
		var unspared int64 = math.MaxInt64 // bytes before the first spared block
		if a := d.adaptive; a != nil {
			unspared = d.mu.near.bytes + a.bytes() - a.sparedBytes()
		}
		for class, b := range d.coldestLocked() {
			if class != h.class {
				h = heat{class: class}
			}
			h.touched = max(h.touched, b.touched)
			c := d.candidateLocked(b)
			c.heat, c.spared = h, unspared <= 0
			if d.adaptive != nil {
				c.age = d.adaptive.past.now() - b.last
			}
			c.busy = c.busy && class != keptClass || c.awaited
			unspared -= b.bytes()
			if !yield(c) {
				return
			}
		}
	}
}

// candidateLocked describes a row, but for its place in the order.
func (d *dir) candidateLocked(r *row) candidate {
	c := candidate{dir: d, file: r.file, bytes: r.bytes()}
	k := d.mu.rows.block(r)
	if k == nil {
		c.inUse = r.is(rowPinned) && !r.is(rowNear)
		c.busy = !r.is(rowPinned|rowNear) && d.busyLocked(r, d.useLocked(r), false)
		return c
	}
	c.index, c.bytes, c.inUse = k.index, k.charge.Load(), k.inUse()
	c.busy = !k.isPinned() && !k.near.Load() && d.busyLocked(r, k.use, c.inUse)
	c.awaited = !k.isPinned() && !k.near.Load() && k.isAwaited()
	if !r.is(rowPacked) {
		c.block = k
	}
	return c
}

func shardName(b byte) string { return fmt.Sprintf("%02x", b) }

package blockcache

import (
	"fmt"
	"hash/crc32"
	"path/filepath"
	"sync"
	"sync/atomic"

	"goosefs/diskspace"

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
	// cluster is whose file ids lie here; guarded by Cache.cluster.
	cluster string

	checking sync.Mutex  // one at a time looks whether the directory was emptied, see emptied.go
	marks    marks       // guarded by checking
	cleared  atomic.Bool // a folder of it vanished

	packer packer

	evicting   sync.Mutex   // one at a time frees space here
	noPunch    atomic.Bool  // the file system cannot punch: evict whole files
	readErrors atomic.Int32 // in a row; see maxReadErrors
	keptBytes  atomic.Int64 // of its bodies that are kept, see [body.countKept]

	mu struct {
		sync.Mutex
		used   int64 // reserved or on disk; above the quota only while that is being lowered
		limit  int64 // the quota or, if less, what the disk has room for
		failed error
		policy policy
		near   queue           // near copies, which the policy does not know
		shards map[string]bool // sub-directories of blocks that exist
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

// reserve takes n bytes out of the directory's room, all or none. full says that the evictor is wanted, which near copies
// never cause.
func (d *dir) reserve(n int64, near bool) (ok, full bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	full = float64(d.mu.used-d.mu.owed+n) > d.tier.high*float64(d.mu.limit)
	if d.mu.failed != nil || d.mu.used+n > d.mu.limit || near && (full || d.noPunch.Load()) {
		return false, !near
	}
	d.mu.used += n
	return true, full
}

// release gives back reserved bytes.
func (d *dir) release(n int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.failed == nil {
		d.mu.used -= n
	}
}

// full notes that the disk is: the limit is what is used, until measure finds more.
func (d *dir) full() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.setLimitLocked(min(d.mu.limit, d.mu.used))
}

// measure sets the limit by what the disk has left.
func (d *dir) measure() error {
	free, _, err := diskspace.Free(d.path)
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.setLimitLocked(min(d.quota.Load(), d.mu.used+free))
	return nil
}

func (d *dir) setLimitLocked(limit int64) {
	if limit != d.mu.limit {
		d.mu.limit = limit
		d.mu.policy.resize(int64(d.tier.low * float64(limit)))
	}
}

// touch ranks a block that was read or put. Only blocks with space on disk are ranked.
func (d *dir) touch(b *block, now uint64) { d.rank(b, now, policy.touch) }

// found ranks a block that was on disk when the cache was opened.
func (d *dir) found(b *block, now uint64) { d.rank(b, now, policy.found) }

func (d *dir) rank(b *block, now uint64, how func(policy, *block)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.failed == nil && !b.retired.Load() && !b.body.kept.Load() {
		b.touched = now
		if b.near.Load() {
			d.mu.near.push(b)
			return
		}
		if b.place.queue == &d.mu.near {
			b.place.remove()
		}
		how(d.mu.policy, b)
	}
}

// retire takes a block out of the ranking; it never returns.
func (d *dir) retire(b *block) {
	d.mu.Lock()
	defer d.mu.Unlock()
	b.retired.Store(true)
	d.mu.policy.remove(b)
}

// state is the directory as a decision sees it, without candidates.
func (d *dir) state() dirState {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.failed != nil {
		return dirState{}
	}
	s := dirState{limit: d.mu.limit, used: d.mu.used, owed: d.mu.owed, near: d.mu.near.bytes}
	for class, b := range d.coldestLocked() {
		s.coldest = heat{class, b.touched}
		break
	}
	return s
}

// cold lists the coldest blocks until those that are not in use make up need bytes.
func (d *dir) cold(need int64) []candidate {
	d.mu.Lock()
	defer d.mu.Unlock()
	var list []candidate
	var h heat
	for class, b := range d.coldestLocked() {
		if need <= 0 {
			break
		}
		if class != h.class {
			h = heat{class: class}
		}
		h.touched = max(h.touched, b.touched)
		c := candidate{
			file: b.body.entry.info.ID, index: b.index,
			bytes: b.charge.Load(), heat: h,
			inUse: b.pins.Load() > 0 || b.body.shared.Load() || b.isPinned(), block: b,
		}
		if !c.inUse {
			need -= c.bytes
		}
		list = append(list, c)
	}
	return list
}

func shardName(b byte) string { return fmt.Sprintf("%02x", b) }

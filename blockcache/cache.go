package blockcache

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
)

// maxSpan is how many chunks one step of a read or a put handles at most.
const maxSpan = 16

// Cache is an open cache. Its methods, and those of its Files, may be called
// from any goroutine.
type Cache struct {
	log        *slog.Logger
	notes      string // see Options
	neighbor   Neighbor
	open       opener
	storeID    int64
	tiers      []*tier
	dirs       []*dir  // of all tiers, and the spool
	disks      []*tier // where durable files go: the tiers without their directories in memory, or the spool
	spool      *dir    // nil: none is open
	evicts     bool    // the policy evicts
	pack       bool    // see Options
	trustDisks bool
	past       history // of the adaptive policy

	fds        *descriptors
	changes    *changeLog
	counts     counters
	shared     *sharedFiles
	unverified *fileQueue
	hot        *fileQueue   // files that may belong in a faster tier; nil: files do not move
	demotions  atomic.Int64 // bytes that the evictor may still move down in this second
	placed     placements
	hangs      hangs
	touches    atomic.Uint64
	writers    atomic.Uint64 // ever
	scratch    sync.Pool     // of *scratch

	kick      chan struct{} // wakes the evictor; holds one
	spoolKick chan struct{} // the same for the goroutine that empties the spool
	stop      context.CancelFunc
	evictor   sync.WaitGroup // and the other goroutines

	// running is read-held by each call; Close takes it to set closed.
	running sync.RWMutex
	closed  bool

	// cluster is held while the directories change to another cluster.
	cluster sync.Mutex

	shares struct {
		sync.Mutex
		table []namedShare
	}

	files struct {
		sync.RWMutex
		byID map[int64]*entry
	}
}

// scratch is what one step of a read or a put works in.
type scratch struct {
	chunk   [ChunkSize]byte
	records [maxSpan]uint64
}

// counters are Stats in the making.
type counters struct {
	hits, misses, bytesRead, bytesKept atomic.Int64
	evictedBlocks, evictedBytes        atomic.Int64
	damaged, quarantined               atomic.Int64
	notKept, notKeptBytes              atomic.Int64
	scrubbed, scrubPasses, rotten      atomic.Int64
}

// File is a handle on a file's cached bytes. It pins nothing: what is cached
// may be evicted between two calls, though never under one.
type File struct {
	cache    *Cache
	entry    *entry
	released atomic.Bool
	wants    atomic.Bool // it counts in entry.wanted
}

// Acquire returns a handle, whether or not anything is cached; the caller
// releases it. If the id is known with another length or block size then the
// cached bytes cannot be of this file and are dropped.
func (c *Cache) Acquire(info FileInfo) (*File, error) {
	if err := info.validate(); err != nil {
		return nil, err
	}
	c.running.RLock()
	defer c.running.RUnlock()
	if c.closed {
		return nil, info.failure("acquire", syscall.EBADF)
	}
	for {
		e, ok := c.acquire(info)
		if ok {
			c.readDeferred(e.body())
			return &File{cache: c, entry: e}, nil
		}
		c.log.Warn("the length or block size of a cached file changed, dropped", "file", info.ID,
			"was", e.info.Length, "is", info.Length)
		c.expel(e)
	}
}

// acquire counts a handle on the entry of the id. It is false if that is of another length or block size.
func (c *Cache) acquire(info FileInfo) (*entry, bool) {
	c.files.Lock()
	defer c.files.Unlock()
	e := c.findLocked(info.ID)
	if e == nil {
		e = &entry{info: info}
		c.files.byID[info.ID] = e
	}
	return e.held(), e.info == info
}

// expel empties an entry for good and makes room for another of its id.
func (c *Cache) expel(e *entry) (dropped int64) {
	e.mu.Lock()
	e.mu.retired = true
	e.mu.Unlock()
	dropped = c.drop(e)
	c.files.Lock()
	defer c.files.Unlock()
	if c.files.byID[e.info.ID] == e {
		delete(c.files.byID, e.info.ID)
	}
	return dropped
}

// Release ends the handle; calls on it fail with EBADF from then on.
func (f *File) Release() {
	if f.released.Swap(true) {
		return
	}
	if f.entry.awaited.Load() != nil {
		f.Await(0, 0)
	}
	if f.wants.Load() {
		f.entry.wanted.Add(-1)
	}
	f.cache.release(f.entry)
}

// forgetIdle forgets an entry that nobody has a handle on and of which nothing
// is on disk, or whose file can be dormant.
func (c *Cache) forgetIdle(e *entry) {
	c.files.Lock()
	defer c.files.Unlock()
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.handles == 0 && e.mu.body != nil && e.mu.unlinking == 0 && !e.mu.retired {
		e.mu.body.deactivateLocked()
	}
	if e.mu.handles == 0 && e.mu.body == nil && e.mu.unlinking == 0 && c.files.byID[e.info.ID] == e {
		delete(c.files.byID, e.info.ID)
	}
}

// lookup is the entry of an id, or nil. It misses dormant files: see [Cache.hold].
func (c *Cache) lookup(id int64) *entry {
	c.files.RLock()
	defer c.files.RUnlock()
	return c.files.byID[id]
}

// entries is a snapshot of all entries. Dormant files have none.
func (c *Cache) entries() []*entry {
	c.files.RLock()
	defer c.files.RUnlock()
	all := make([]*entry, 0, len(c.files.byID))
	for _, e := range c.files.byID {
		all = append(all, e)
	}
	return all
}

// Close waits for the calls under way, stops the evictor and unlocks the
// directories. What is cached stays.
func (c *Cache) Close() error {
	c.running.Lock()
	already := c.closed
	c.closed = true
	c.running.Unlock()
	if already {
		return nil
	}
	c.stop()
	c.evictor.Wait()
	c.checkpointAll()
	c.shared.close()
	c.fds.closeIdle()
	for _, d := range c.dirs {
		d.mu.Lock()
		for _, o := range d.mu.orphans {
			c.fds.release(o.pair)
		}
		d.mu.orphans = nil
		d.mu.Unlock()
		d.closePack()
	}
	return unlockAll(c.dirs)
}

// Info is the length and the block size of a file of which something is cached,
// or on which somebody has a handle.
func (c *Cache) Info(id int64) (FileInfo, bool) {
	c.running.RLock()
	defer c.running.RUnlock()
	e := c.hold(id)
	defer c.release(e)
	if e == nil || c.closed {
		return FileInfo{}, false
	}
	return e.info, true
}

// Has says whether the cache keeps a file for the bytes of id, however few they are. Unlike [Cache.Info] it does not speak of
// those on which somebody only has a handle.
func (c *Cache) Has(id int64) bool {
	e := c.hold(id)
	defer c.release(e)
	if e == nil {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.mu.body != nil
}

// InCluster says whether all that is cached is of that cluster already: then
// SetCluster changes nothing.
func (c *Cache) InCluster(cluster string) bool {
	c.cluster.Lock()
	defer c.cluster.Unlock()
	for _, d := range c.dirs {
		if !d.isFailed() && d.cluster != cluster {
			return false
		}
	}
	return true
}

// Pin says whether what is cached of a file must stay, whatever else needs room. It holds while something of the file is
// cached, and not after a restart. It ignores files that are not cached.
func (c *Cache) Pin(id int64, pinned bool) {
	e := c.hold(id)
	defer c.release(e)
	if e == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.body != nil {
		e.mu.body.pinned.Store(pinned)
	}
}

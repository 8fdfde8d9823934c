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

// Cache is an open cache. Its methods, and those of its Files, may be called from any goroutine. It reads and writes files itself,
// and leaves the rest to its parts: see "Parts" in the package comment.
type Cache struct {
	resources

	table    fileTable
	evictor  evictor
	keeper   dirKeeper
	catalogs cataloger
	loader   loader
	watcher  diskWatcher
	scrubber scrubber
	mover    mover

	pack       bool // see Options
	unverified *fileQueue
	placed     placements
	writers    atomic.Uint64 // ever
	scratch    sync.Pool     // of *scratch
	stop       context.CancelFunc

	shares struct {
		sync.Mutex
		table []namedShare
	}
}

// resources are what all parts of a cache use: its directories, descriptors, clocks and counters.
type resources struct {
	log     *slog.Logger
	open    opener
	storeID int64
	tiers   []*tier
	dirs    []*dir  // of all tiers, and the spool
	disks   []*tier // where durable files go: the tiers without their directories in memory, or the spool
	spool   *dir    // nil: none is open
	past    history // of the adaptive policy

	fds     *descriptors
	shared  *sharedFiles
	changes *changeLog
	counts  counters
	touches atomic.Uint64

	background sync.WaitGroup // the goroutines of all parts

	// running is read-held by each call; Close takes it to set closed.
	running sync.RWMutex
	closed  bool
}

// scratch is what one step of a read or a put works in.
type scratch struct {
	chunk   [ChunkSize]byte
	records [maxSpan]uint64
}

// counters are Stats in the making.
type counters struct {
	hits, misses, bytesRead, bytesKept atomic.Int64
	damaged, quarantined               atomic.Int64
	notKept, notKeptBytes              atomic.Int64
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
		e, ok := c.table.acquire(info)
		if ok {
			c.table.readDeferred(e.body())
			return &File{cache: c, entry: e}, nil
		}
		c.log.Warn("the length or block size of a cached file changed, dropped", "file", info.ID,
			"was", e.info.Length, "is", info.Length)
		c.table.expel(e)
	}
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
	f.cache.table.release(f.entry)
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
	c.background.Wait()
	c.catalogs.checkpointAll()
	c.shared.close()
	c.fds.closeIdle()
	for _, d := range c.dirs {
		d.mu.Lock()
		for _, o := range d.mu.orphans {
			c.fds.release(o.pair)
		}
		d.mu.orphans = nil
		d.mu.Unlock()
		d.packer.closePack()
	}
	return unlockAll(c.dirs)
}

// Info is the length and the block size of a file of which something is cached,
// or on which somebody has a handle.
func (c *Cache) Info(id int64) (FileInfo, bool) {
	c.running.RLock()
	defer c.running.RUnlock()
	e := c.table.hold(id)
	defer c.table.release(e)
	if e == nil || c.closed {
		return FileInfo{}, false
	}
	return e.info, true
}

// Has says whether the cache keeps a file for the bytes of id, however few they are. Unlike [Cache.Info] it does not speak of
// those on which somebody only has a handle.
func (c *Cache) Has(id int64) (has bool) {
	c.table.withBody(id, func(*body) { has = true })
	return has
}

// InCluster says whether all that is cached is of that cluster already: then
// SetCluster changes nothing.
func (c *Cache) InCluster(cluster string) bool {
	c.keeper.cluster.Lock()
	defer c.keeper.cluster.Unlock()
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
	c.table.withBody(id, func(b *body) { b.pinned.Store(pinned) })
}

package metastore

import (
	"fmt"
	"hash/maphash"
	"math/bits"
	"os"
	"sync"
	"time"

	"goosefs/internal/host"

	"go.etcd.io/bbolt"
)

// behindLimit times FlushChanges is how far the database may fall behind before
// Apply waits for it.
const behindLimit = 4

// database is the part of a store that keeps its records: the bbolt file, the overlays over it, and the flusher that writes them down.
// It does not know what the records mean.
type database struct {
	*core
	path string

	// flushing is held while the database is written: one flush at a time.
	flushing sync.Mutex
	// batch is held while a batch of commands is applied: the overlay is frozen
	// only between batches, as only there the applied index belongs to it.
	batch sync.Mutex

	// Guarded by mu:
	bolt        *bbolt.DB
	active      *overlay // what commands change
	frozen      *overlay // what is being written; nil when nothing is
	frozenState state    // belongs to frozen
	full        bool     // there was no space to write it
	durable     uint64   // the applied index that is in the file
	purged      uint64   // see [Store.Purged]
	watches     watches  // of listings under way
	err         error    // that ended the store

	wake    chan struct{} // tells the flusher that there is enough to write
	stop    chan struct{} // closed by Close
	stopped chan struct{} // closed when the flusher is gone
	failed  chan struct{} // closed when err is set

	// closing are databases that a Restore or Rewrite has replaced and that somebody still
	// reads.
	closing sync.WaitGroup
}

func newDatabase(c *core, path string) database {
	return database{
		core: c, path: path,
		wake: make(chan struct{}, 1), stop: make(chan struct{}), stopped: make(chan struct{}), failed: make(chan struct{}),
	}
}

// flushLoop is the flusher, a goroutine that lives as long as the store.
func (d *database) flushLoop() {
	defer close(d.stopped)
	tick := time.NewTicker(d.options.FlushInterval)
	defer tick.Stop()
	trim := time.NewTicker(mappedCheck)
	defer trim.Stop()
	for {
		select {
		case <-tick.C:
		case <-d.wake:
		case <-trim.C:
			d.trim()
			continue
		case <-d.stop:
			return
		}
		if d.flush(); d.Err() != nil {
			return // it is logged, and Failed is closed
		}
	}
}

// trim keeps the database from filling this process's memory.
func (d *database) trim() {
	d.flushing.Lock() // so that no Restore takes the database away
	defer d.flushing.Unlock()
	d.mu.RLock()
	db := d.bolt
	d.mu.RUnlock()
	trimMapping(db, mappedMost)
}

// Checkpoint flushes now: when it returns nil, Applied is the index of the last
// command that was applied before the call.
func (d *database) Checkpoint() error {
	if err := d.usable(); err != nil {
		return err
	}
	return d.flush()
}

// Applied is the index of the last log entry that is durable in the database.
// After a crash the log is applied again from the next one.
func (d *database) Applied() uint64 {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.durable
}

func (d *database) flush() error {
	d.flushing.Lock()
	defer d.flushing.Unlock()
	if err := d.writeFrozen(); err != nil {
		return err
	}
	d.batch.Lock()
	d.freeze()
	d.batch.Unlock()
	return d.writeFrozen()
}

// freeze ends the active overlay and begins a new one, if there is anything to
// write. flushing and batch are held, and nothing is frozen.
func (d *database) freeze() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.err != nil || d.active.len() == 0 && d.state.applied == d.durable {
		return
	}
	d.frozen, d.active = d.active, newOverlay()
	d.frozenState = d.state
}

// writeFrozen puts the frozen overlay and its state into the database, if there
// is one. flushing is held.
//
// When it fails the overlay stays, so reads stay right. For want of space it is
// tried again: nothing of a transaction that failed counts, and the next one
// writes all of it anew. Any other error ends the store.
func (d *database) writeFrozen() error {
	d.mu.RLock()
	frozen, st := d.frozen, d.frozenState
	d.mu.RUnlock()
	if frozen == nil {
		return d.Err()
	}
	err := d.writeDatabase(st)
	if host.IsDiskFull(err) {
		return d.postpone(err)
	}
	if err != nil {
		return d.fail(err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.full {
		d.options.Log.Info("the disk has space again: the namespace is saved", "file", d.path)
	}
	d.frozen, d.full = nil, false
	d.durable = st.applied
	return nil
}

// postpone notes that there was no space.
func (d *database) postpone(err error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.full {
		d.options.Log.Error("the disk is full: the namespace is saved when there is space", "file", d.path, "err", err)
	}
	d.full = true
	return fmt.Errorf("write %s: %w", d.path, err)
}

// Full says whether the last flush found no space. What was applied since the
// one before is in memory and in the log; more should not be added.
func (d *database) Full() bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.full
}

// fail ends the store: it writes no more.
func (d *database) fail(err error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.err == nil {
		d.err = fmt.Errorf("write %s: %w", d.path, err)
		d.options.Log.Error("cannot save the namespace", "file", d.path, "err", err)
		close(d.failed)
	}
	return d.err
}

// Failed is closed when a flush has failed. What was applied since is only in
// memory and in the log, and nothing more will become durable: the process
// should end. Err says why.
func (d *database) Failed() <-chan struct{} { return d.failed }

// Err is the error of the flush that failed, or nil.
func (d *database) Err() error {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.err
}

// usable: the store is neither closed nor has it failed.
func (d *database) usable() error {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.closed {
		return os.ErrClosed
	}
	return d.err
}

// waitForFlush bounds memory when the log is faster than the disk.
func (d *database) waitForFlush() {
	d.mu.RLock()
	behind := d.err == nil && d.active.len() >= behindLimit*d.options.FlushChanges
	d.mu.RUnlock()
	if behind {
		d.flush() // an error is kept and told by Failed
	}
}

// writeDatabase is one synced transaction. The frozen overlay and the database
// handle do not change while flushing is held, so it takes no lock.
func (d *database) writeDatabase(st state) error {
	d.mu.RLock()
	db, frozen := d.bolt, d.frozen
	d.mu.RUnlock()
	tx, err := db.Begin(true)
	if err != nil {
		return err
	}
	defer tx.Rollback() // does nothing after Commit
	buckets := make(map[space]*bbolt.Bucket)
	for _, sp := range spaces() {
		buckets[sp] = tx.Bucket(sp.bucket())
		buckets[sp].FillPercent = sp.fill()
	}
	for n := frozen.seek(""); n != nil; n = n.next[0] {
		bucket, key := buckets[space(n.key[0])], []byte(n.key[1:])
		if n.value == nil {
			err = bucket.Delete(key)
		} else {
			err = bucket.Put(key, n.value)
		}
		if err != nil {
			return err
		}
	}
	if err := writeState(tx, st, d.options.Program); err != nil {
		return err
	}
	return d.options.disk.commit(tx)
}

// overlay is an ordered set of changes that lies over the database: for a key
// either its new value or that it is deleted. It is a skip list for the order
// and a map for single keys.
//
// Many may read at once; a writer must be alone.
type overlay struct {
	head  node
	byKey map[string]*node
	seed  maphash.Seed
}

type node struct {
	key   string
	value []byte // nil: the key is deleted
	next  []*node
	low   [2]*node // what next is of most nodes
}

// maxHeight levels serve some 4^12 keys well.
const maxHeight = 12

func newOverlay() *overlay {
	return &overlay{head: node{next: make([]*node, maxHeight)}, byKey: make(map[string]*node), seed: maphash.MakeSeed()}
}

func (o *overlay) len() int { return len(o.byKey) }

// get returns the value of a key; found is also true for a deleted one, whose
// value is nil.
func (o *overlay) get(key string) (value []byte, found bool) {
	n, found := o.byKey[key]
	if !found {
		return nil, false
	}
	return n.value, true
}

// set changes a key; nil deletes it. The overlay keeps value.
func (o *overlay) set(key string, value []byte) {
	if n, ok := o.byKey[key]; ok {
		n.value = value
		return
	}
	n := &node{key: key, value: value}
	if h := o.heightOf(key); h <= len(n.low) {
		n.next = n.low[:h]
	} else {
		n.next = make([]*node, h)
	}
	at := &o.head
	for level := maxHeight - 1; level >= 0; level-- {
		for at.next[level] != nil && at.next[level].key < key {
			at = at.next[level]
		}
		if level < len(n.next) {
			n.next[level], at.next[level] = at.next[level], n
		}
	}
	o.byKey[key] = n
}

// seek returns the first change whose key is not less than key.
func (o *overlay) seek(key string) *node {
	at := &o.head
	for level := maxHeight - 1; level >= 0; level-- {
		for at.next[level] != nil && at.next[level].key < key {
			at = at.next[level]
		}
	}
	return at.next[0]
}

// heightOf draws a height from the key: one node of four rises a level. It
// shapes only the list, never the state.
func (o *overlay) heightOf(key string) int {
	h := maphash.String(o.seed, key)
	return 1 + min(bits.TrailingZeros64(h)/2, maxHeight-1)
}

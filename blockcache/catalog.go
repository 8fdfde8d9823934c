package blockcache

import (
	"context"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// catalog is the stored form of a directory's rows, which a start reads in one pass: a snapshot with all that the policy knows, and
// then a log of the files that came and went. A checkpoint replaces both by a new snapshot.
//
// It is a hint, and the log is never synced. A file that it lists wrongly fails its checksums, and one that it lacks is found by
// the [recovery] or by its name. So its errors fail no call. The log never has a gap: after an entry that could not be written it
// takes no more. packer.mu guards the fields.
type catalog struct {
	open     opener
	file     diskFile // nil: there is none
	size     int64
	snapshot int64 // bytes before the log
	charged  int64 // in dir.mu.state
	stale    bool  // the log has ended early
	removals int   // of the catalog; one voids a checkpoint that is under way
}

const (
	catalogName = "catalog"
	tempSuffix  = ".tmp"

	// rowSpace of a file's nameSpace pays for the catalog, and as much for its successor during a checkpoint.
	rowSpace = 48

	checkpointEvery = time.Minute // while blocks are used
	checkpointPart  = 100         // of the time, at most, goes to such checkpoints
	leastLog        = 64 << 10    // bytes that a log may have, however small its snapshot
)

func (d *dir) catalogPath() string { return filepath.Join(d.path, catalogName) }

func (l *catalog) close() {
	if l.file != nil {
		_ = l.file.Close()
	}
	l.file, l.size, l.snapshot = nil, 0, 0
}

// logLocked appends entries to the log, and creates the catalog if there is none.
func (d *dir) logLocked(entries []byte) {
	l := &d.packer.mu.catalog
	if l.stale || d.isFailed() {
		return
	}
	l.stale = true
	frame := frameOf(entries)
	if l.file == nil {
		file, err := l.open(d.catalogPath(), os.O_RDWR|os.O_CREATE|os.O_TRUNC)
		if err != nil {
			return
		}
		empty := frameOf(appendEntry(headerEntry(d.storeID, d.packer.mu.cluster), entryEnd))
		l.file, l.snapshot, frame = file, int64(len(empty)), append(empty, frame...)
	}
	size := l.size + int64(len(frame))
	if !d.chargeState(&l.charged, d.unpaid(size), false) {
		return
	}
	if _, err := l.file.WriteAt(frame, l.size); err == nil {
		l.size, l.stale = size, false
	}
}

// unpaid is how much of a catalog of a size neither the directory nor its files have paid for.
func (d *dir) unpaid(size int64) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return max(0, size-1-rowSpace*int64(d.mu.rows.count)) / pageSize * pageSize
}

// chargeState changes what the catalog or the history is charged. It is false if there is no room, unless the bytes exist already.
func (d *dir) chargeState(charged *int64, to int64, exist bool) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	more := to - *charged
	if d.mu.failed != nil || !exist && more > 0 && d.mu.used+more > d.mu.limit {
		return false
	}
	*charged, d.mu.used, d.mu.state = to, d.mu.used+more, d.mu.state+more
	return true
}

// noteChanged tells the catalog that a body with files of its own loses blocks. The caller does not hold entry.mu.
func (b *body) noteChanged() {
	if b.cataloged.Swap(false) {
		b.dir.packer.mu.Lock()
		defer b.dir.packer.mu.Unlock()
		b.dir.logLocked(appendEntry(nil, entryChanged, uint64(b.entry.info.ID)))
	}
}

func (d *dir) removeCatalogLocked() {
	l := &d.packer.mu.catalog
	l.close()
	l.stale, l.removals = false, l.removals+1
	if d.chargeState(&l.charged, 0, true) {
		_ = os.Remove(d.catalogPath()) // or it is overwritten
	}
}

// logIsLong reports whether the log calls for a checkpoint.
func (d *dir) logIsLong() bool {
	d.packer.mu.Lock()
	defer d.packer.mu.Unlock()
	l := &d.packer.mu.catalog
	return l.stale || l.size-l.snapshot > max(leastLog, l.snapshot/2)
}

// maintainCatalog finishes the recovery of a directory, and then makes its checkpoints, until ctx ends.
func (c *Cache) maintainCatalog(ctx context.Context, d *dir) {
	tick := time.NewTicker(roundInterval)
	defer tick.Stop()
	due, saved, failed := time.Now().Add(checkpointEvery), c.touches.Load(), false
	for {
		c.recoverPack(ctx, d, math.MaxInt)
		if !received(ctx, tick.C) {
			return
		}
		began, touches := time.Now(), c.touches.Load()
		if d.isWell() && (began.After(due) && touches != saved || !failed && d.logIsLong()) {
			saved, failed = touches, !c.checkpoint(d)
			due = time.Now().Add(max(checkpointEvery, checkpointPart*time.Since(began)))
		}
	}
}

// checkpointAll is for a cache that is being closed.
func (c *Cache) checkpointAll() {
	var all sync.WaitGroup
	for _, d := range c.dirs {
		all.Go(func() { c.checkpoint(d) })
	}
	all.Wait()
}

// checkpoint stores what is known of a directory, and reports whether it has. Calls for one directory must not overlap.
func (c *Cache) checkpoint(d *dir) bool {
	if d == c.spool || !d.isWell() {
		return false
	}
	if id, err := d.readIdentity(); err != nil || id.StoreID != d.storeID {
		return false // it was emptied, or its disk is gone
	}
	err := errors.Join(c.writeCatalog(d), c.writeHistory(d))
	if err != nil {
		c.log.Warn("cannot store the catalog of a cache directory; the next start may take longer", "path", d.path, "err", err)
	}
	return err == nil
}

// writeCatalog takes a snapshot while the rows change, and then appends what was logged meanwhile.
func (c *Cache) writeCatalog(d *dir) (err error) {
	l, temp := &d.packer.mu.catalog, d.catalogPath()+tempSuffix
	file, err := c.open(temp, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	defer func() {
		if file != nil {
			_, _ = file.Close(), os.Remove(temp)
		}
	}()
	d.packer.mu.Lock()
	before, p := *l, d.packer.mu.current
	w := &frameWriter{file: file, entries: headerEntry(d.storeID, d.packer.mu.cluster)}
	d.packer.mu.Unlock()
	if d.writeSnapshot(w, p); w.err == nil && w.size > leastLog { // a smaller one is soon rebuilt
		w.err = file.Sync()
	}

	d.packer.mu.Lock()
	defer d.packer.mu.Unlock()
	if w.err != nil || l.removals != before.removals || d.packer.mu.current != p || d.isFailed() {
		return w.err
	}
	from := max(before.size, l.snapshot)
	logged, err := io.Copy(io.NewOffsetWriter(file, w.size), io.NewSectionReader(l.file, from, max(0, l.size-from)))
	if err == nil {
		err = os.Rename(temp, d.catalogPath())
	}
	if err != nil {
		return err
	}
	l.close()
	l.file, l.size, l.snapshot, l.stale = file, w.size+logged, w.size, l.stale && !before.stale
	file = nil
	d.chargeState(&l.charged, d.unpaid(l.size), true)
	return nil
}

func (d *dir) writeSnapshot(w *frameWriter, p *packFile) {
	d.mu.Lock()
	if p != nil {
		w.entries = appendEntry(w.entries, entryPack, p.header.Salt, uint64(d.mu.rows.packed))
	}
	if d.adaptive != nil {
		w.entries = d.adaptive.save(w.entries)
	}
	d.mu.Unlock()
	type saved struct {
		savedBlock
		kind byte
	}
	for s := range selectRows(d, func(r *row) (saved, bool) {
		if r.is(rowPacked) {
			return saved{d.saveLocked(r), entryPacked}, d.mu.rows.inPack(r)
		}
		return saved{d.saveLocked(r), entryBlock}, true
	}) {
		w.entries = s.append(w.entries, s.kind)
		w.flush(frameSize)
	}
	w.entries = appendEntry(w.entries, entryEnd)
	w.flush(1)
}

func (d *dir) saveLocked(r *row) savedBlock {
	t := &d.mu.rows
	s := savedBlock{touched: r.touched, class: onceClass, read: d.useLocked(r).read > 0}
	k := t.block(r)
	if k != nil {
		r.setStanding(k.standing)
		s.read = k.use.read > 0
	}
	if r.is(rowPacked) {
		s.info, s.place = t.info(r), r.extent().At/pageSize
	} else {
		s.info, s.place, s.complete = k.body.entry.info, k.index, k.body.seal == 0 && k.charge.Load() >= k.length()
		k.body.cataloged.Store(true)
	}
	if d.adaptive != nil {
		s.class, s.proven = d.adaptive.class(r), r.is(rowProven)
		s.last, s.lasted, s.distance, s.earlier = r.last, r.lasted, r.distance, r.earlier
	}
	if t.queueOf(r) == &d.mu.near {
		s.class = nearClass
	}
	return s
}

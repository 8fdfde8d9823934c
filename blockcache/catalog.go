package blockcache

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"sync"
	"time"

	"goosefs/blockcache/pack"
)

// catalog is the stored form of a directory's rows, which a start reads in one pass: a snapshot with all that the policy knows, and
// then a log of the files that came and went. A checkpoint replaces both by a new snapshot.
//
// It is a hint, and the log is never synced. A file that it lists wrongly fails its checksums, and one that it lacks is found by
// the [recovery] or by its name. So its errors fail no call. The log never has a gap: after an entry that could not be written it
// takes no more. packer.mu guards the fields.
type catalog struct {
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
func (pk *packer) logLocked(entries []byte) {
	l := &pk.mu.catalog
	if l.stale || pk.dir.isFailed() {
		return
	}
	l.stale = true
	frame := frameOf(entries)
	if l.file == nil {
		file, err := pk.open(pk.dir.catalogPath(), os.O_RDWR|os.O_CREATE|os.O_TRUNC)
		if err != nil {
			return
		}
		empty := frameOf(appendEntry(headerEntry(pk.dir.storeID, pk.mu.cluster), entryEnd))
		l.file, l.snapshot, frame = file, int64(len(empty)), append(empty, frame...)
	}
	size := l.size + int64(len(frame))
	if !pk.dir.chargeState(&l.charged, pk.dir.unpaid(size), false) {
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
		b.dir.packer.logLocked(appendEntry(nil, entryChanged, uint64(b.entry.info.ID)))
	}
}

func (pk *packer) removeCatalogLocked() {
	l := &pk.mu.catalog
	l.close()
	l.stale, l.removals = false, l.removals+1
	if pk.dir.chargeState(&l.charged, 0, true) {
		_ = os.Remove(pk.dir.catalogPath()) // or it is overwritten
	}
}

// logIsLong reports whether the log calls for a checkpoint.
func (pk *packer) logIsLong() bool {
	pk.mu.Lock()
	defer pk.mu.Unlock()
	l := &pk.mu.catalog
	return l.stale || l.size-l.snapshot > max(leastLog, l.snapshot/2)
}

// cataloger runs the checkpoints of the catalogs and the history, and the recovery of what a catalog lacks (pack.go).
type cataloger struct {
	*resources
	table *fileTable
}

// maintainCatalog finishes the recovery of a directory, and then makes its checkpoints, until ctx ends.
func (cat *cataloger) maintainCatalog(ctx context.Context, d *dir) {
	tick := time.NewTicker(roundInterval)
	defer tick.Stop()
	due, saved, failed := time.Now().Add(checkpointEvery), cat.touches.Load(), false
	for {
		cat.recoverPack(ctx, d, math.MaxInt)
		if !received(ctx, tick.C) {
			return
		}
		began, touches := time.Now(), cat.touches.Load()
		if d.isWell() && (began.After(due) && touches != saved || !failed && d.packer.logIsLong()) {
			saved, failed = touches, !cat.checkpoint(d)
			due = time.Now().Add(max(checkpointEvery, checkpointPart*time.Since(began)))
		}
	}
}

// checkpointAll is for a cache that is being closed.
func (cat *cataloger) checkpointAll() {
	var all sync.WaitGroup
	for _, d := range cat.dirs {
		all.Go(func() { cat.checkpoint(d) })
	}
	all.Wait()
}

// checkpoint stores what is known of a directory, and reports whether it has. Calls for one directory must not overlap.
func (cat *cataloger) checkpoint(d *dir) bool {
	if d == cat.spool || !d.isWell() {
		return false
	}
	if id, err := d.readIdentity(); err != nil || id.StoreID != d.storeID {
		return false // it was emptied, or its disk is gone
	}
	err := errors.Join(d.packer.writeCatalog(), cat.writeHistory(d))
	if err != nil {
		cat.log.Warn("cannot store the catalog of a cache directory; the next start may take longer", "path", d.path, "err", err)
	}
	return err == nil
}

// writeCatalog takes a snapshot while the rows change, and then appends what was logged meanwhile.
func (pk *packer) writeCatalog() (err error) {
	l, temp := &pk.mu.catalog, pk.dir.catalogPath()+tempSuffix
	file, err := pk.open(temp, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	defer func() {
		if file != nil {
			_, _ = file.Close(), os.Remove(temp)
		}
	}()
	pk.mu.Lock()
	before, p := *l, pk.mu.current
	w := &frameWriter{file: file, entries: headerEntry(pk.dir.storeID, pk.mu.cluster)}
	pk.mu.Unlock()
	if pk.dir.writeSnapshot(w, p); w.err == nil && w.size > leastLog { // a smaller one is soon rebuilt
		w.err = file.Sync()
	}

	pk.mu.Lock()
	defer pk.mu.Unlock()
	if w.err != nil || l.removals != before.removals || pk.mu.current != p || pk.dir.isFailed() {
		return w.err
	}
	from := max(before.size, l.snapshot)
	logged, err := io.Copy(io.NewOffsetWriter(file, w.size), io.NewSectionReader(l.file, from, max(0, l.size-from)))
	if err == nil {
		err = os.Rename(temp, pk.dir.catalogPath())
	}
	if err != nil {
		return err
	}
	l.close()
	l.file, l.size, l.snapshot, l.stale = file, w.size+logged, w.size, l.stale && !before.stale
	file = nil
	pk.dir.chargeState(&l.charged, pk.dir.unpaid(l.size), true)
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

// The files of the catalog and of the history are sequences of frames: a length and a crc32c of 4 bytes each, little-endian, and
// then whole entries. An entry is a byte for its kind, a byte for how many numbers it has, and those as varints.
const (
	entryHeader  = iota + 1 // the format, the store's id, the start of the cluster's sum
	entryPack               // the salt of the pack that the next packed files are in, and about how many
	entryPolicy             // see [adaptive.save]
	entryPacked             // a [savedBlock]
	entryBlock              // one of a file that is not packed
	entryEnd                // of the snapshot; the log follows
	entryRemoved            // the id and the first page of a packed file
	entryChanged            // the id of a file that is not packed, and may have lost blocks
	entryHistory            // its clock and its number of buckets
	entryGhosts             // the number of a bucket, and its ghosts

	catalogFormat = 1
	frameHead     = 8
	frameSize     = 256 << 10 // is exceeded by one entry at most
)

// entryNumbers are those of an entry. The ones that it lacks are 0.
type entryNumbers [12]uint64

func appendEntry(b []byte, kind byte, numbers ...uint64) []byte {
	b = append(b, kind, byte(len(numbers)))
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func headerEntry(storeID int64, cluster string) []byte {
	sum := pack.ClusterSum(cluster)
	return appendEntry(nil, entryHeader, catalogFormat, uint64(storeID), binary.LittleEndian.Uint64(sum[:]))
}

func frameOf(entries []byte) []byte {
	b := binary.LittleEndian.AppendUint32(make([]byte, 0, frameHead+len(entries)), uint32(len(entries)))
	return append(binary.LittleEndian.AppendUint32(b, checksum(entries)), entries...)
}

// frameWriter writes entries to a file. After an error it discards them.
type frameWriter struct {
	file    io.WriterAt
	entries []byte // not written yet
	size    int64
	err     error
}

// flush writes a frame if the entries have at least so many bytes.
func (w *frameWriter) flush(least int) {
	if len(w.entries) < least {
		return
	}
	if w.err == nil {
		_, w.err = w.file.WriteAt(frameOf(w.entries), w.size)
	}
	w.size, w.entries = w.size+frameHead+int64(len(w.entries)), w.entries[:0]
}

// readEntries calls do for the entries of a file that begins with a header, and tells it where their frame ends. It stops at the
// first frame that is missing, damaged or unreadable, and returns its offset.
func readEntries(file io.ReaderAt, header []byte, do func(kind byte, n *entryNumbers, end int64)) (size int64) {
	r := bufio.NewReaderSize(io.NewSectionReader(file, 0, maxLength), 4*frameSize)
	var numbers entryNumbers
	for {
		head, err := r.Peek(frameHead)
		if err != nil {
			return size
		}
		length, sum := int(binary.LittleEndian.Uint32(head)), binary.LittleEndian.Uint32(head[4:])
		frame, err := r.Peek(frameHead + length)
		if err != nil || length <= 0 || checksum(frame[frameHead:]) != sum || size == 0 && !bytes.HasPrefix(frame[frameHead:], header) {
			return size
		}
		for b := frame[frameHead:]; len(b) > 0; {
			n := numbers.decode(b)
			if n == 0 {
				return size
			}
			do(b[0], &numbers, size+int64(len(frame)))
			b = b[n:]
		}
		size += int64(len(frame))
		_, _ = r.Discard(len(frame)) // it is in the buffer
	}
}

// decode reads the first entry of b and returns its length, or 0 if it is malformed.
func (e *entryNumbers) decode(b []byte) (length int) {
	if len(b) < 2 || int(b[1]) > len(e) {
		return 0
	}
	*e, length = entryNumbers{}, 2
	for i := range b[1] {
		number, n := binary.Uvarint(b[length:])
		if n <= 0 {
			return 0
		}
		e[i], length = number, length+n
	}
	return length
}

// savedBlock is what the catalog has of a block.
type savedBlock struct {
	info                      FileInfo
	place                     int64 // of a packed file its first page, otherwise the block's index
	touched, last             uint64
	lasted, distance, earlier roughly
	class                     int
	proven, read, complete    bool
}

func (s *savedBlock) append(b []byte, kind byte) []byte {
	flags := uint64(s.class - nearClass)
	for i, set := range [...]bool{s.proven, s.read, s.complete} {
		if set {
			flags |= 4 << i
		}
	}
	return appendEntry(b, kind, uint64(s.info.ID), uint64(s.info.Length), uint64(s.info.BlockSize), uint64(s.place), s.touched, s.last, flags,
		uint64(s.lasted), uint64(s.distance), uint64(s.earlier))
}

func savedBlockOf(n *entryNumbers) savedBlock {
	return savedBlock{
		info: FileInfo{int64(n[0]), int64(n[1]), int64(n[2])}, place: int64(n[3]), touched: n[4], last: n[5],
		class: int(n[6]&3) + nearClass, proven: n[6]&4 != 0, read: n[6]&8 != 0, complete: n[6]&16 != 0,
		lasted: roughly(n[7]), distance: roughly(n[8]), earlier: roughly(n[9]),
	}
}

// save appends what the policy has learned.
func (a *adaptive) save(b []byte) []byte {
	return appendEntry(b, entryPolicy, a.past.now(), uint64(a.fresh), a.repeated, uint64(a.reserve), math.Float64bits(a.fraction),
		uint64(a.period.mean), uint64(a.period.deviation), uint64(a.period.samples))
}

// resume is the reverse of save. It returns the time of the history.
func (a *adaptive) resume(n *entryNumbers) (now uint64) {
	a.fresh, a.repeated, a.reserve, a.fraction = int64(n[1]), n[2], float64(n[3]), math.Float64frombits(n[4])
	a.period = period{float64(n[5]), float64(n[6]), int(n[7])}
	return n[0]
}

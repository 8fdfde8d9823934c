package blockcache

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"

	"goosefs/internal/crc"
	"goosefs/internal/host/pagecache"

	"golang.org/x/sys/unix"
)

// newSuffix ends the names of files that are being written. Open removes those that a crash left behind.
const newSuffix = ".new"

// Writer receives the bytes of a new file of unknown length, in order. They cannot be read before Commit. Use it from one
// goroutine, and end it with exactly one of Commit and Abort.
type Writer struct {
	cache    *Cache
	dir      *dir
	id       int64
	kept     bool
	replaces *body // in another directory, whose place it takes; nil: the file is new

	path    string   // of the data
	data    diskFile // nil when the writer has ended
	adopted bool     // data has the bytes already, see [Cache.Adopt]
	charge  int64    // bytes reserved for the data
	length  int64
	crc     uint32   // of what there is of the last chunk, if it is not full
	records []uint64 // of the full chunks
}

// Create starts a file of one block. about is its expected length; it may grow longer while there is space.
//
// A file that is kept is the only copy of its bytes: Commit makes it durable, and it is never evicted, even after a
// restart, until [Cache.LetGo]. ENOSPC says that no space could be freed.
func (c *Cache) Create(id, about int64, kept bool) (*Writer, error) {
	return c.createIn(c.tiers, id, about, kept, nil)
}

// createIn starts a file in one of some tiers. from is a file to adopt, or nil.
func (c *Cache) createIn(tiers []*tier, id, about int64, kept bool, from *os.File) (*Writer, error) {
	if id <= 0 || about < 0 {
		return nil, FileInfo{ID: id}.failure("create", syscall.EINVAL)
	}
	c.running.RLock()
	defer c.running.RUnlock()
	if c.closed {
		return nil, FileInfo{ID: id}.failure("create", syscall.EBADF)
	}
	about = min(about, maxLength/2)
	for range len(c.dirs) + 1 {
		d := chooseDir(tiers, FileInfo{ID: id, Length: about, BlockSize: max(about, 1)}, false)
		if d == nil {
			break
		}
		if c.keeper.checkInPlace(d) != nil {
			continue
		}
		d.takeTurn(about + pageSize)
		w, err := c.begin(d, id, kept, from)
		if judge(err) == faultDevice {
			c.table.failDir(d, err)
			continue
		}
		return w, err
	}
	return nil, FileInfo{ID: id}.failure("create", syscall.ENOSPC)
}

// begin creates the temporary file in a directory.
func (c *Cache) begin(d *dir, id int64, kept bool, from *os.File) (*Writer, error) {
	if !c.evictor.reserve(d, pageSize, false) { // perhaps for the shard
		return nil, FileInfo{ID: id}.failure("create", syscall.ENOSPC)
	}
	made, err := d.makeShard(id)
	if err != nil || !made {
		d.release(pageSize)
	}
	if err != nil {
		return nil, err
	}
	w := &Writer{cache: c, dir: d, id: id, kept: kept}
	w.path = fmt.Sprintf("%s.%d%s", d.dataPath(id), c.writers.Add(1), newSuffix)
	if from != nil && w.link(from) {
		return w, nil
	}
	w.data, err = c.open(w.path, os.O_RDWR|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return nil, err
	}
	return w, nil
}

// Write implements [io.Writer]. After ENOSPC the same bytes may be written again. After another error the writer can only be aborted.
func (w *Writer) Write(p []byte) (int, error) {
	if err := w.extend(int64(len(p)), p); err != nil {
		return 0, err
	}
	w.sum(p)
	return len(p), nil
}

// extend reserves the space of the next n bytes, and writes them unless the file is adopted.
func (w *Writer) extend(n int64, p []byte) error {
	c := w.cache
	c.running.RLock()
	defer c.running.RUnlock()
	if w.data == nil || c.closed {
		return w.failure("write", syscall.EBADF)
	}
	end := w.length + n
	if end > maxLength {
		return w.failure("write", syscall.EFBIG)
	}
	if need := (end+pageSize-1)/pageSize*pageSize - w.charge; need > 0 {
		if !c.evictor.reserve(w.dir, need, false) {
			return w.failure("write", syscall.ENOSPC)
		}
		w.charge += need
	}
	if !w.adopted {
		if _, err := w.data.WriteAt(p, w.length); err != nil {
			return w.diskFailed("write", err)
		}
	}
	const step = pagecache.WriteStep
	if from, to := w.length/step*step, end/step*step; w.kept && from < to {
		if err := w.data.writeBack(from, to-from); err != nil {
			_ = w.diskFailed("write", err) // never ENOSPC: bytes before these are lost, and no Sync would say so
			return because(w.failure("write", syscall.EIO), "%v", err)
		}
	}
	return nil
}

// sum adds written bytes to the checksums.
func (w *Writer) sum(p []byte) {
	for len(p) > 0 {
		room := ChunkSize - w.length%ChunkSize
		part := p[:min(int64(len(p)), room)]
		w.crc = crc.Update(w.crc, part)
		w.length += int64(len(part))
		if int64(len(part)) == room {
			w.endChunk()
		}
		p = p[len(part):]
	}
}

func (w *Writer) endChunk() {
	w.records = append(w.records, makeRecord(w.id, int64(len(w.records)), w.crc))
	w.crc = 0
}

// Len returns how many bytes were written.
func (w *Writer) Len() int64 { return w.length }

// Commit makes the file readable, with its present length, which must not be 0. EEXIST says that a file with this id
// exists; that file stays. After an error nothing is left.
func (w *Writer) Commit() error {
	c := w.cache
	c.running.RLock()
	defer c.running.RUnlock()
	if w.data == nil {
		return w.failure("commit", syscall.EBADF)
	}
	info := FileInfo{ID: w.id, Length: w.length, BlockSize: w.length}
	if w.replaces != nil {
		info = w.replaces.entry.info
	}
	err := info.validate()
	if err == nil && c.closed {
		err = w.failure("commit", syscall.EBADF)
	}
	if err == nil && w.adopted {
		err = w.checkAdopted()
	}
	if err == nil {
		err = w.commit(info)
	}
	if err == nil && w.kept && (c.keeper.checkInPlace(w.dir) != nil || !c.Kept(w.id)) {
		err = because(w.failure("commit", syscall.EIO), "another program emptied the cache directory %s", w.dir.path)
	}
	if err != nil {
		w.abort()
	}
	return err
}

func (w *Writer) commit(info FileInfo) error {
	c := w.cache
	if w.length%ChunkSize != 0 {
		w.endChunk()
	}
	e := c.table.entryFor(info)
	defer c.table.release(e)
	e.names.Lock()
	defer e.names.Unlock()
	e.mu.Lock()
	taken := e.mu.body != w.replaces || e.mu.retired || w.changesTier() && w.replaces.shared.Load()
	e.mu.Unlock()
	if e.info != info || taken {
		return w.failure("commit", syscall.EEXIST)
	}
	pages := (indexSize(info) + pageSize - 1) / pageSize
	cost := overhead(info, w.dir.quota.Load()) + (pages-1)*pageSize
	if !w.reserveIndex(cost) {
		return w.failure("commit", syscall.ENOSPC)
	}
	index, err := w.publish(info)
	if err != nil {
		w.dir.release(cost)
		return w.diskFailed("commit", err)
	}
	if !w.install(e, index, cost) {
		return w.failure("commit", syscall.EIO)
	}
	if w.replaces == nil {
		c.counts.bytesKept.Add(w.length)
	} else {
		c.table.unlinkReplaced(w.replaces) // which notes its blocks as changed
	}
	c.changes.note(blockKey{w.id, 0})
	return nil
}

// changesTier reports whether the file is a copy of one in another tier. Unlike one from the spool, that can stay where it is.
func (w *Writer) changesTier() bool { return w.replaces != nil && w.replaces.dir != w.cache.spool }

// reserveIndex reserves n bytes under entry.names. A move between tiers evicts nothing then: the victim may be a file that is
// moving the other way, and each would wait for the other's names.
func (w *Writer) reserveIndex(n int64) bool {
	if !w.changesTier() {
		return w.cache.evictor.reserve(w.dir, n, false)
	}
	ok, _ := w.dir.reserve(n, false)
	return ok
}

// publish writes the index and renames both files, the data first: Open removes data without an index. The caller holds
// entry.names.
func (w *Writer) publish(info FileInfo) (index diskFile, err error) {
	c, temp := w.cache, w.path+".idx"+newSuffix
	if index, err = c.open(temp, os.O_RDWR|os.O_CREATE|os.O_EXCL); err != nil {
		return nil, err
	}
	_, err = index.WriteAt(append(header{w.dir.storeID, info, w.kept}.encode(), encodeSlots(w.records)...), 0)
	if err == nil && w.kept {
		err = errors.Join(index.writeBack(0, 0), w.data.writeOut(), index.writeOut())
	}
	if err == nil {
		err = os.Rename(w.path, w.dir.dataPath(w.id))
	}
	if err == nil {
		w.path = w.dir.dataPath(w.id)
		if err = os.Rename(temp, w.dir.indexPath(w.id)); err == nil {
			temp = w.dir.indexPath(w.id)
		}
	}
	if err == nil && w.kept {
		err = w.sync(index)
	}
	if err != nil {
		_ = index.Close()
		_ = os.Remove(temp)
		return nil, err
	}
	return index, nil
}

// sync makes the files and their names durable. The calls run side by side, so that they share one commit of the file system's
// journal, with each other and with other writers. One after the other, each would flush the disk.
func (w *Writer) sync(index diskFile) error {
	d, name := w.dir, shard(w.id)
	folders := []string{filepath.Join(d.path, "blocks", name)}
	if _, durable := d.durableShards.Load(name); !durable {
		folders = append(folders, filepath.Dir(folders[0]))
	}
	files := []diskFile{w.data, index}
	for _, path := range folders {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		files = append(files, osFile{f})
	}
	errs := make([]error, len(files))
	var syncs sync.WaitGroup
	for i, f := range files {
		syncs.Go(func() { errs[i] = f.Sync() })
	}
	syncs.Wait()
	err := errors.Join(errs...)
	if err == nil && len(folders) > 1 {
		d.durableShards.Store(name, true)
	}
	return err
}

// install puts the written files into service and takes over the writer's descriptor, unless the directory has failed.
func (w *Writer) install(e *entry, index diskFile, cost int64) bool {
	c, d := w.cache, w.dir
	b := newBody(e, d)
	b.kept.Store(w.kept)
	b.charge = w.charge + cost
	for i := range b.paid {
		b.paid[i] = true
	}
	if s, err := w.data.stat(); err == nil {
		if b.written = s.changed; s.linked {
			b.adopted = s.modified
		}
	}
	var blocks []*block
	for chunk, record := range w.records {
		if index := e.info.blockOf(int64(chunk)); b.blocks.Get(index) == nil {
			b.blocks.Set(index, &block{body: b, index: index})
			blocks = append(blocks, b.blocks.Get(index))
		}
		k := blocks[len(blocks)-1]
		k.bytes += e.info.chunkLen(int64(chunk))
		k.charge.Add(allocated(e.info, int64(chunk)))
		b.setSlotLocked(int64(chunk), record)
		b.trustLocked(int64(chunk), record)
	}
	c.fds.release(c.fds.add(b, w.data, index))
	w.data, w.charge = nil, 0
	e.mu.Lock()
	alive := !d.isFailed()
	var before smallMap[int64, *block]
	if old := w.replaces; alive && old != nil {
		b.pinned.Store(old.pinned.Load())
		before, old.successor = old.blocks.Clone(), b
	}
	if alive {
		e.mu.body = b
		b.countKept(w.kept)
	} else {
		b.gone = true
	}
	e.mu.Unlock()
	if !alive {
		c.table.retire(b)
		return false
	}
	for _, k := range blocks {
		if old := before.Get(k.index); old != nil {
			d.succeed(k, old, c.touches.Add(1))
		} else {
			d.touch(k, c.touches.Add(1))
		}
	}
	return true
}

// Abort discards the bytes. After Commit or Abort it does nothing.
func (w *Writer) Abort() {
	w.cache.running.RLock()
	defer w.cache.running.RUnlock()
	w.abort()
}

func (w *Writer) abort() {
	if w.data == nil {
		return
	}
	_ = w.data.Close()
	_ = os.Remove(w.path)
	w.dir.release(w.charge)
	w.data, w.charge = nil, 0
}

func (w *Writer) failure(op string, errno syscall.Errno) error {
	return &fs.PathError{Op: op, Path: strconv.FormatInt(w.id, 10), Err: errno}
}

// diskFailed reacts to a disk error and returns the error for the caller.
func (w *Writer) diskFailed(op string, err error) error {
	switch judge(err) {
	case faultSpace:
		w.dir.full()
		w.cache.evictor.wake()
		return w.failure(op, syscall.ENOSPC)
	case faultDevice:
		w.cache.table.failDir(w.dir, err)
	}
	return because(w.failure(op, syscall.EIO), "%v", err)
}

// countKept has a body count among the kept bytes of its directory, or no longer.
func (b *body) countKept(kept bool) {
	switch length := b.entry.info.Length; {
	case b.counted.Swap(kept) == kept:
	case kept:
		b.dir.keptBytes.Add(length)
	default:
		b.dir.keptBytes.Add(-length)
	}
}

// Kept reports whether a file is the only copy of its bytes, see [Cache.Create].
func (c *Cache) Kept(id int64) bool {
	e := c.table.lookup(id)
	if e == nil {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.mu.body != nil && e.mu.body.kept.Load()
}

// LetGo says that another copy of a file exists, so that it may be evicted. It ignores files that are not kept or not
// cached.
func (c *Cache) LetGo(id int64) {
	c.running.RLock()
	defer c.running.RUnlock()
	e := c.table.lookup(id)
	if e == nil || c.closed || e.postpone(func() { c.LetGo(id) }) {
		return
	}
	e.mu.Lock()
	b := e.mu.body
	if b == nil || !b.kept.Load() {
		e.mu.Unlock()
		return
	}
	k := b.pinLocked(0)
	e.mu.Unlock()
	defer c.table.unpin(b, k)
	files, err := c.fds.get(b)
	if err == nil {
		_, err = files.index.WriteAt(header{b.dir.storeID, e.info, false}.encode(), 0)
		if e.info.Length >= uncachedFrom && b.dir != c.spool && b.dir.pace.fast() {
			files.data.dropPages() // they were there for the upload
		}
		c.fds.release(files)
	}
	if err != nil {
		c.table.openFailed(b, err)
		return // it is kept until somebody says so again
	}
	b.kept.Store(false)
	b.countKept(false)
	b.dir.touch(k, c.touches.Add(1))
	if b.dir == c.spool {
		c.mover.wakeSpool()
	} else {
		b.spare.Store(false)
	}
}

// Adopt is [Cache.CreateDurable] for bytes that are already in a local file, which nobody will change again. The caller passes that file
// to [Writer.Take].
//
// If the file has exactly this length, is private to this user and can be linked into the chosen directory, it becomes the cached file.
// The writer then reserves its space and syncs it, but does not write it. Otherwise, and if from is nil, it makes a copy. The cache never
// punches an adopted file while it has its other name.
func (c *Cache) Adopt(id, length int64, from *os.File) (*Writer, error) {
	var st unix.Stat_t
	if from != nil && (unix.Fstat(int(from.Fd()), &st) != nil || !adoptable(&st, length)) {
		from = nil
	}
	return c.createDurable(id, length, from)
}

// takeStep is how many bytes of a lent file are read at once: they stay in the processor's cache for the checksum and the write.
const takeStep = 4 * ChunkSize

// Take fills a new writer with the bytes of a lent file. sums are the checksums of their chunks as the file's writer computed them. One
// that is 0 or missing is not known.
//
// An adopted file is read only where checksums are not known. All that is read is compared with the known ones.
func (w *Writer) Take(from *io.SectionReader, sums []uint32) error {
	var buf []byte
	for w.length < from.Size() {
		n, first := min(takeStep, from.Size()-w.length), len(w.records)
		given := make([]uint32, (n+ChunkSize-1)/ChunkSize)
		copy(given, sums[min(first, len(sums)):])
		if w.adopted && !slices.Contains(given, 0) {
			if err := w.skip(n, given); err != nil {
				return err
			}
			continue
		}
		buf = slices.Grow(buf[:0], int(n))[:n]
		if _, err := io.ReadFull(io.NewSectionReader(from, w.length, n), buf); err != nil {
			return err
		}
		if _, err := w.Write(buf); err != nil {
			return err
		}
		for i, want := range given {
			if want != 0 && want != w.sumOf(first+i) {
				return because(w.failure("write", syscall.EIO), "the lent file has other bytes in chunk %d than were written", first+i)
			}
		}
	}
	return nil
}

// skip adds n bytes of an adopted file, given the checksums of their chunks.
func (w *Writer) skip(n int64, sums []uint32) error {
	if err := w.extend(n, nil); err != nil {
		return err
	}
	end := w.length + n
	for _, sum := range sums {
		if w.crc, w.length = sum, min(w.length+ChunkSize, end); w.length%ChunkSize == 0 {
			w.endChunk()
		}
	}
	return nil
}

// sumOf returns the checksum of a chunk that was written, as far as it was.
func (w *Writer) sumOf(chunk int) uint32 {
	if chunk == len(w.records) {
		return w.crc
	}
	return uint32(w.records[chunk])
}

// adoptable reports whether a file is like one that the cache creates.
func adoptable(st *unix.Stat_t, length int64) bool {
	return st.Mode == unix.S_IFREG|0o600 && int(st.Uid) == os.Geteuid() && st.Nlink <= 1 && st.Size == length
}

// link makes a file the writer's data, and reports whether that worked. It opens the file anew, because copies of one descriptor
// would share their flock.
func (w *Writer) link(from *os.File) bool {
	if unix.Linkat(unix.AT_FDCWD, "/proc/self/fd/"+strconv.Itoa(int(from.Fd())), unix.AT_FDCWD, w.path, unix.AT_SYMLINK_FOLLOW) != nil {
		return false
	}
	data, err := w.cache.open(w.path, os.O_RDWR)
	if err != nil {
		_ = os.Remove(w.path)
		return false
	}
	w.data, w.adopted = data, true
	return true
}

// checkAdopted returns an error unless the writer was given as many bytes as the adopted file has.
func (w *Writer) checkAdopted() error {
	s, err := w.data.stat()
	if err == nil && s.size != w.length {
		return because(w.failure("commit", unix.EINVAL), "the adopted file has %d bytes, not %d", s.size, w.length)
	}
	return err
}

// onlyUnlinked reports whether an adopted file has lost its other name, and still has its time of modification. That explains one
// change of its ctime.
func (s diskState) onlyUnlinked(adopted int64) bool {
	return adopted != 0 && !s.linked && s.modified == adopted
}

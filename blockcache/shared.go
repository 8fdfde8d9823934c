package blockcache

import (
	"errors"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// errReplaced says that another program replaced or truncated the data file.
var errReplaced = errors.New("another program replaced or truncated the file")

// OpenShared opens the data file of a completely cached file for other processes or the kernel, which then read it
// directly. The descriptor carries a shared flock that lasts as long as any copy of it. Until then the file is not evicted,
// and if it is dropped, its readers keep the bytes. The caller closes the file. A file in a pack is moved out of it.
//
// The errors ErrMiss, ErrUntrusted, ErrPartial, ErrUnverified and ErrTooMany give the reason. After each ErrUnverified a growing part
// of the file is verified in the background.
func (c *Cache) OpenShared(id int64) (*os.File, error) {
	f, err := c.openWhole(id, false)
	if err == nil {
		c.Used(id) // reads through the descriptor are not seen
	}
	return f, err
}

// CheckShared returns the error that [Cache.OpenShared] would in a trusted directory. It does not count as a use of the file. After ErrUnverified
// all of the file is verified.
func (c *Cache) CheckShared(id int64) error {
	f, err := c.openWhole(id, true)
	if err != nil {
		return err
	}
	return f.Close()
}

func (c *Cache) openWhole(id int64, verifyAll bool) (*os.File, error) {
	c.running.RLock()
	defer c.running.RUnlock()
	e := c.table.hold(id)
	defer c.table.release(e)
	if e == nil || c.closed {
		return nil, ErrMiss
	}
	b, err := c.ownBody(e, verifyAll)
	if err != nil {
		return nil, err
	}
	f, err := c.openShared(b)
	switch err {
	case nil, ErrMiss, ErrPartial, ErrTooMany, errBadSector:
	case ErrUnverified:
		e.verifyAll.CompareAndSwap(false, verifyAll)
		c.unverified.add(id)
	default:
		c.table.openFailed(b, err)
		err = ErrMiss
	}
	return f, err
}

// openShared holds entry.names, so that nothing is punched or unlinked before the descriptor has its lock.
func (c *Cache) openShared(b *body) (*os.File, error) {
	b.entry.names.Lock()
	defer b.entry.names.Unlock()
	if err := b.checkVerified(); err != nil {
		return nil, err
	}
	files, err := c.fds.getNamed(b)
	if err != nil {
		return nil, err
	}
	defer c.fds.release(files)
	return c.openLocked(b, files, b.unchanged)
}

// openLocked opens the data file again and takes a shared lock on it, if it is the file in files and passes the check. The
// caller holds entry.names.
func (c *Cache) openLocked(b *body, files *pair, passes func(diskState) bool) (*os.File, error) {
	ours, err := files.data.stat()
	if err != nil {
		return nil, err
	}
	path := b.dataPath()
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	theirs, err := osFile{f}.stat()
	switch {
	case err != nil:
	case theirs.dev != ours.dev || theirs.ino != ours.ino || theirs.size != b.entry.info.Length:
		err = errReplaced
	case !passes(theirs):
		err = ErrUnverified
	default:
		err = unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB)
	}
	if err == nil {
		err = c.shared.add(b)
	}
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	return f, nil
}

// checkVerified returns the reason why a file cannot be shared, or nil if all its bytes are verified.
func (b *body) checkVerified() error {
	b.entry.mu.Lock()
	defer b.entry.mu.Unlock()
	switch info := b.entry.info; {
	case b.gone:
		return ErrMiss
	case b.badSector.Load() && b.bytesLocked() == info.Length:
		return errBadSector
	case b.trusted == info.chunks():
		return nil
	case b.bytesLocked() == info.Length:
		return ErrUnverified
	}
	return ErrPartial
}

// unchanged reports whether no other program has changed the data file. If one has, all its chunks count as unverified.
func (b *body) unchanged(now diskState) bool {
	b.entry.mu.Lock()
	defer b.entry.mu.Unlock()
	return b.unchangedLocked(now)
}

func (b *body) unchangedLocked(now diskState) bool {
	if now.changed == b.written {
		return true
	}
	b.written = now.changed
	if now.onlyUnlinked(b.adopted) {
		b.adopted = 0
		return true
	}
	b.distrustLocked()
	return false
}

// checkUnchangedLocked marks all chunks unverified if another program wrote to the data file. This cannot be told while we
// write to it ourselves. A file of another length is errReplaced: it is not repaired, because its readers would take the
// repaired bytes for valid.
func (b *body) checkUnchangedLocked(files *pair) error {
	if b.writing > 0 {
		return nil
	}
	now, err := files.data.stat()
	switch {
	case err != nil:
		return err
	case now.size != b.entry.info.Length:
		return errReplaced
	}
	b.unchangedLocked(now)
	return nil
}

// sharedFiles lists the files that other processes may have open. For each it keeps a descriptor to test the lock with.
type sharedFiles struct {
	open opener
	max  int

	mu struct {
		sync.Mutex
		probes map[*body]diskFile
		bytes  map[*dir]int64 // what may be cached of them
		polled time.Time      // by lookAgain
	}
}

func newSharedFiles(open opener, max int) *sharedFiles {
	h := &sharedFiles{open: open, max: max}
	h.mu.probes, h.mu.bytes = map[*body]diskFile{}, map[*dir]int64{}
	return h
}

// add lists a file before it is shared. The caller holds entry.names.
func (h *sharedFiles) add(b *body) error {
	h.mu.Lock()
	known, n := h.mu.probes[b] != nil, len(h.mu.probes)
	h.mu.Unlock()
	switch {
	case known:
		return nil
	case n >= h.max:
		h.pollNow()
		h.mu.Lock()
		n = len(h.mu.probes)
		h.mu.Unlock()
		if n >= h.max {
			return ErrTooMany
		}
	}
	probe, err := h.open(b.dataPath(), os.O_RDONLY)
	if err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.probes[b] = probe
	h.mu.bytes[b.dir] += whole(b.entry.info)
	b.shared.Store(true)
	return nil
}

// pollPause is the shortest time between two calls of pollNow that poll.
const pollPause = 20 * time.Millisecond

// pollNow polls before the next regular poll, because thousands of small files can be opened and closed in a second, and
// those that are closed should free their places. It returns false if the last poll was just now.
func (h *sharedFiles) pollNow() bool {
	h.mu.Lock()
	now := time.Now()
	soon := now.Sub(h.mu.polled) < pollPause
	if !soon {
		h.mu.polled = now
	}
	h.mu.Unlock()
	if !soon {
		h.poll() // what it finds changed is found again when the evictor looks
	}
	return !soon
}

// forgetLocked removes a file from the list.
func (h *sharedFiles) forgetLocked(b *body, probe diskFile) {
	_ = probe.Close() // unlocks
	delete(h.mu.probes, b)
	h.mu.bytes[b.dir] -= whole(b.entry.info)
}

// poll removes the files that no other process has open any more. It returns those that other programs changed while they
// were open.
func (h *sharedFiles) poll() (disturbed []*body) {
	h.mu.Lock()
	bodies := make([]*body, 0, len(h.mu.probes))
	for b := range h.mu.probes {
		bodies = append(bodies, b)
	}
	h.mu.Unlock()
	for _, b := range bodies {
		if h.pollBody(b) {
			disturbed = append(disturbed, b)
		}
	}
	return disturbed
}

// pollBody skips a file whose names are locked: testing its lock would disturb the evictor or a process that is just
// opening it.
func (h *sharedFiles) pollBody(b *body) (disturbed bool) {
	if !b.entry.names.TryLock() {
		return false
	}
	defer b.entry.names.Unlock()
	b.entry.mu.Lock()
	gone, written, adopted, trusted := b.gone, b.written, b.adopted, b.trusted == b.entry.info.chunks()
	b.entry.mu.Unlock()
	h.mu.Lock()
	defer h.mu.Unlock()
	probe := h.mu.probes[b]
	if probe == nil { // two looked
		return
	}
	if !gone && !probe.lockAlone() { // who holds an unlinked file is told by its witness
		now, err := probe.stat()
		return trusted && err == nil && now.changed != written && !now.onlyUnlinked(adopted) // what we write is not trusted before its time is known
	}
	h.forgetLocked(b, probe)
	b.shared.Store(false)
	return false
}

// verifyChanged handles a file that another program changed while it was shared: it logs the change and has the file
// verified before it is shared again. Its present readers see what is on disk.
func (c *Cache) verifyChanged(b *body) {
	info := b.entry.info
	c.log.Warn("another program changed a cached file that is open for short-circuit reads; the worker verifies it, and its readers should open it again",
		"path", b.dataPath())
	_ = c.CheckShared(info.ID)
}

// drop removes an unlinked file. Its witness tells whether a process still has it open.
func (h *sharedFiles) drop(b *body) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if probe := h.mu.probes[b]; probe != nil {
		h.forgetLocked(b, probe)
	}
}

func (h *sharedFiles) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for b, probe := range h.mu.probes {
		h.forgetLocked(b, probe)
	}
}

// SharedID identifies the data file behind a descriptor. If the same file is cached again later, it has another SharedID. 0
// is none.
type SharedID uint64

// SharedRange is cached bytes that another process may read for as long as it has the descriptor.
type SharedRange struct {
	Ready int64    // how many, from the offset that was asked for
	Sums  []uint32 // the CRC-32C of each chunk that has some of them
	File  *os.File // nil: the reader has the descriptor already
	ID    SharedID // of the descriptor
}

// OpenSharedRange is [Cache.OpenShared] for up to n bytes of a file that may be partly cached. have is the descriptor that the reader
// has. verifies says that it compares all that it reads with the checksums.
//
// ErrMiss says that the byte at off is not cached. ErrTooMany says that too much is shared already: shared files cannot be evicted, so
// partly cached ones may take no more than half of a directory. A reader that does not verify may also get ErrUntrusted, or
// ErrUnverified until ReadAt has verified the byte.
func (f *File) OpenSharedRange(off, n int64, have SharedID, verifies bool) (SharedRange, error) {
	c, e := f.cache, f.entry
	c.running.RLock()
	defer c.running.RUnlock()
	if c.closed || f.released.Load() || off < 0 || n <= 0 || off >= e.info.Length {
		return SharedRange{}, ErrMiss
	}
	b, err := c.ownBody(e, verifies)
	if err != nil {
		return SharedRange{}, err
	}
	r, err := c.openSharedRange(b, off, min(n, e.info.Length-off), have, verifies)
	switch err {
	case nil:
		return r, nil
	case ErrMiss, ErrUnverified, ErrTooMany:
		return SharedRange{}, err
	}
	c.table.openFailed(b, err)
	return SharedRange{}, ErrMiss
}

// openSharedRange holds entry.names, so that nothing is punched or unlinked between the check of the range and the lock of
// the descriptor.
func (c *Cache) openSharedRange(b *body, off, n int64, have SharedID, verifies bool) (r SharedRange, err error) {
	b.entry.names.Lock()
	defer b.entry.names.Unlock()
	files, release, err := c.fds.dataNamed(b)
	if err != nil {
		return r, err
	}
	defer release()
	ours, err := files.data.stat()
	if err != nil {
		return r, err
	}
	sums, k, err := b.ready(files, off, n, verifies)
	if err != nil {
		return r, err
	}
	r = SharedRange{Ready: min(n, int64(len(sums))*ChunkSize-off%ChunkSize), Sums: sums, ID: SharedID(ours.ino)}
	if held := b.shared.Load(); r.ID != have || !held {
		if !held && !b.complete() && (b.crowdsOut() || !c.shared.hasRoom(b)) {
			return r, ErrTooMany
		}
		if r.File, err = c.openLocked(b, files, func(diskState) bool { return true }); err != nil {
			return r, err
		}
	}
	b.dir.read(k, c.touches.Add(1), off, r.Ready)
	return r, nil
}

// ready returns the checksums of the chunks that may be read from off on, for up to n bytes and to the end of the block k.
func (b *body) ready(files *pair, off, n int64, verifies bool) (sums []uint32, k *block, err error) {
	e := b.entry
	e.mu.Lock()
	defer e.mu.Unlock()
	if b.gone {
		return nil, nil, ErrMiss
	}
	if err := b.checkUnchangedLocked(files); err != nil {
		return nil, nil, err
	}
	first := off / ChunkSize
	k = b.blocks.Get(e.info.blockOf(first))
	if k == nil || !isRecord(b.slotLocked(first)) {
		return nil, nil, ErrMiss
	}
	_, end := e.info.blockChunks(k.index)
	for at := first; at < end && at*ChunkSize < off+n && isRecord(b.slotLocked(at)) && (verifies || b.trustsLocked(at)); at++ {
		sums = append(sums, uint32(b.slotLocked(at)))
	}
	if len(sums) == 0 {
		return nil, nil, ErrUnverified
	}
	return sums, k, nil
}

// complete reports whether all of the file is cached.
func (b *body) complete() bool {
	b.entry.mu.Lock()
	defer b.entry.mu.Unlock()
	return b.bytesLocked() == b.entry.info.Length
}

// hasRoom reports whether one more partly cached file may be shared: the shared files of a directory, at their full length,
// may take no more than half of it.
func (h *sharedFiles) hasRoom(b *body) bool {
	limit := b.dir.state().limit
	fits := func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return len(h.mu.probes) < h.max && h.mu.bytes[b.dir]+whole(b.entry.info) <= limit/2
	}
	return fits() || h.pollNow() && fits()
}

// crowdsOut reports whether the rest of a file could be put only at the cost of blocks that the policy spares, if nothing of
// the file could be evicted meanwhile.
func (b *body) crowdsOut() bool {
	d := b.dir
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.adaptive != nil && whole(b.entry.info) > (d.mu.limit-d.adaptive.sparedBytes())/2
}

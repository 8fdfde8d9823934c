package blockcache

import (
	"cmp"
	"os"
	"slices"
	"sync"
)

// fileTable knows the cached files by their ids, and takes them into and out of service. The other parts of a cache reach files
// through it, and it calls none of them. dormant.go has its packed files, and drop.go what it does about errors.
type fileTable struct {
	*resources

	files struct {
		sync.RWMutex
		byID map[int64]*entry
	}
}

// acquire counts a handle on the entry of the id. It is false if that is of another length or block size.
func (ft *fileTable) acquire(info FileInfo) (*entry, bool) {
	ft.files.Lock()
	defer ft.files.Unlock()
	e := ft.findLocked(info.ID)
	if e == nil {
		e = &entry{info: info}
		ft.files.byID[info.ID] = e
	}
	return e.held(), e.info == info
}

// entryFor returns the entry of the id with a handle on it. It has another length or block size only if such a file is
// cached.
func (ft *fileTable) entryFor(info FileInfo) *entry {
	for {
		e, ok := ft.acquire(info)
		if ok || e.body() != nil {
			return e
		}
		ft.expel(e)
	}
}

// lookup is the entry of an id, or nil. It misses dormant files: see [fileTable.hold].
func (ft *fileTable) lookup(id int64) *entry {
	ft.files.RLock()
	defer ft.files.RUnlock()
	return ft.files.byID[id]
}

// withBody calls do under entry.mu with the body of a file, if it has one.
func (ft *fileTable) withBody(id int64, do func(*body)) {
	e := ft.hold(id)
	if e == nil {
		return
	}
	defer ft.release(e)
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.body != nil {
		do(e.mu.body)
	}
}

// entries is a snapshot of all entries. Dormant files have none.
func (ft *fileTable) entries() []*entry {
	ft.files.RLock()
	defer ft.files.RUnlock()
	all := make([]*entry, 0, len(ft.files.byID))
	for _, e := range ft.files.byID {
		all = append(all, e)
	}
	return all
}

// expel empties an entry for good and makes room for another of its id.
func (ft *fileTable) expel(e *entry) (dropped int64) {
	e.mu.Lock()
	e.mu.retired = true
	e.mu.Unlock()
	dropped = ft.drop(e)
	ft.files.Lock()
	defer ft.files.Unlock()
	if ft.files.byID[e.info.ID] == e {
		delete(ft.files.byID, e.info.ID)
	}
	return dropped
}

// forgetIdle forgets an entry that nobody has a handle on and of which nothing
// is on disk, or whose file can be dormant.
func (ft *fileTable) forgetIdle(e *entry) {
	ft.files.Lock()
	defer ft.files.Unlock()
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.handles == 0 && e.mu.body != nil && e.mu.unlinking == 0 && !e.mu.retired {
		e.mu.body.deactivateLocked()
	}
	if e.mu.handles == 0 && e.mu.body == nil && e.mu.unlinking == 0 && ft.files.byID[e.info.ID] == e {
		delete(ft.files.byID, e.info.ID)
	}
}

// install brings a body that was read back into service, unless the cache has its file. The caller ranks it.
func (ft *fileTable) install(b *body) bool {
	e := b.entry
	if b.dir.isFailed() {
		return false
	}
	if ft.files.byID[e.info.ID] != nil {
		ft.log.Warn("the cache has the same file twice, dropped one", "path", b.dataPath())
		if err := b.unlink(); err != nil {
			ft.failDir(b.dir, err) // else its space would be taken and not counted
		}
		return false
	}
	for _, d := range ft.dirs {
		d.dropDormant(e.info.ID)
	}
	b.dir.charge(b.charge)
	ft.files.byID[e.info.ID] = e
	e.mu.body = b
	b.countKept(b.kept.Load())
	return true
}

// installLate is install while others can reach the cache. They may have asked for the file, and found nothing.
func (ft *fileTable) installLate(b *body) {
	for {
		ft.files.Lock()
		asked := ft.files.byID[b.entry.info.ID]
		if asked == nil && ft.install(b) {
			ft.rankFound(b)
		}
		ft.files.Unlock()
		if asked == nil {
			return
		}
		ft.expel(asked)
	}
}

// rankFound ranks those blocks of a body that the catalog did not know. Nobody else can reach them yet.
func (ft *fileTable) rankFound(b *body) {
	var blocks []*block
	for _, k := range b.blocks.All() {
		if k.row == nil {
			blocks = append(blocks, k)
		}
	}
	slices.SortFunc(blocks, func(x, y *block) int { return cmp.Compare(x.index, y.index) })
	for _, k := range blocks {
		b.dir.found(k, ft.touches.Add(1))
	}
}

// unpin ends a call on a body.
func (ft *fileTable) unpin(b *body, k *block) {
	b.entry.mu.Lock()
	last, empty := b.unpinLocked(k)
	b.entry.mu.Unlock()
	switch {
	case last:
		ft.retire(b)
	case empty:
		ft.dropBody(b, func() bool { return b.blocks.Len() == 0 })
	}
}

// unlinkLocked takes the pair off the disk. Calls under way finish on the open
// files. It is called with entry.names and entry.mu held, releases the latter,
// and takes over the caller's use of files, which may be nil.
func (ft *fileTable) unlinkLocked(b *body, files *pair) {
	e, d := b.entry, b.dir
	if b.gone {
		e.mu.Unlock()
		if files != nil {
			ft.fds.release(files)
		}
		return
	}
	b.witness = files
	keys, idle := b.detachLocked()
	e.mu.unlinking++
	e.mu.Unlock()
	ft.noteAll(keys)
	b.noteChanged()
	err := b.unlink()
	e.mu.Lock()
	e.mu.unlinking--
	e.mu.Unlock()
	if judge(err) == faultDevice {
		ft.failDir(d, err)
	}
	if idle {
		ft.retire(b)
	} else {
		ft.fds.forget(b)
	}
	ft.forgetIdle(e)
}

// unlinkReplaced removes a body whose place another one has taken. The caller holds entry.names.
func (ft *fileTable) unlinkReplaced(old *body) {
	files, err := ft.fds.getNamed(old)
	if err != nil {
		files = nil // then a holder goes unnoticed; it keeps its bytes all the same
	}
	old.entry.mu.Lock()
	ft.unlinkLocked(old, files)
}

// removeBoth unlinks two files, in order: data without an index is a known
// relict, an index without data is a loss to report.
func removeBoth(index, data string) error {
	err := os.Remove(index)
	if err2 := os.Remove(data); err == nil || os.IsNotExist(err) {
		err = err2
	}
	if os.IsNotExist(err) {
		return nil
	}
	return err
}

// detachLocked makes the body gone and returns the blocks that vanish. idle
// says that no call is under way on it: the caller retires it, otherwise the
// last call does.
func (b *body) detachLocked() (keys []blockKey, idle bool) {
	if b.entry.mu.body == b {
		b.entry.mu.body = nil
	}
	b.gone = true
	b.countKept(false)
	for _, k := range b.blocks.All() {
		b.dir.retire(k)
		keys = append(keys, blockKey{b.entry.info.ID, k.index})
	}
	return keys, b.pins == 0
}

// retire gives back a gone body's space once nobody holds it: neither a call
// (there is none any more) nor a descriptor elsewhere.
func (ft *fileTable) retire(b *body) {
	if b.packed != nil {
		b.dir.packer.removeRecord(b.entry.info.ID, *b.packed)
		return
	}
	ft.fds.forget(b)
	ft.shared.drop(b)
	if w := b.witness; w != nil {
		if !w.data.lockAlone() {
			b.dir.addOrphan(orphan{w, b.charge})
			return
		}
		ft.fds.release(w)
	}
	ft.fds.whenClosed(b, func() { b.dir.release(b.charge) })
}

// addOrphan lists an unlinked file that another process has open.
func (d *dir) addOrphan(o orphan) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.orphans = append(d.mu.orphans, o)
	d.mu.owed += o.charge
}

func (ft *fileTable) noteAll(keys []blockKey) {
	for _, k := range keys {
		ft.changes.note(k)
	}
}

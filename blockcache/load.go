package blockcache

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// loader reads back what the directories hold, and enters it in the table.
type loader struct {
	*resources
	table    *fileTable
	catalogs *cataloger
}

// loaded is a pair that was read back.
type loaded struct {
	body *body
	put  time.Time // when something was last put: it ranks what the catalog lacks
}

// load reads back what the directories hold. It runs before anything else can
// reach the cache.
func (ld *loader) load() error {
	found := make([][]loaded, len(ld.dirs))
	restored := make([]*restoration, len(ld.dirs))
	errs := make([]error, len(ld.dirs))
	var wg sync.WaitGroup
	for i, d := range ld.dirs {
		if !d.isFailed() {
			wg.Go(func() {
				ld.catalogs.loadHistory(d)
				if restored[i], errs[i] = d.packer.loadCatalog(); errs[i] == nil {
					found[i], errs[i] = ld.loadDir(d, restored[i])
				}
			})
		}
	}
	wg.Wait()
	for i, err := range errs {
		if judge(err) == faultDevice {
			ld.table.failDir(ld.dirs[i], err)
		} else if err != nil {
			return err
		}
	}
	all := slices.Concat(found...)
	slices.SortStableFunc(all, func(a, b loaded) int {
		if a.body.kept.Load() != b.body.kept.Load() { // of two copies, the first stays
			return map[bool]int{true: -1, false: 1}[a.body.kept.Load()]
		}
		return cmp.Or(a.put.Compare(b.put), cmp.Compare(a.body.entry.info.ID, b.body.entry.info.ID))
	})
	all = slices.DeleteFunc(all, func(l loaded) bool { return !ld.table.install(l.body) })
	for _, l := range all {
		restored[slices.Index(ld.dirs, l.body.dir)].recall(l.body)
	}
	for _, r := range restored {
		if r != nil {
			ld.touches.Store(max(ld.touches.Load(), r.touches))
			ld.past.clock.Store(max(ld.past.now(), r.now))
			wg.Go(r.rank)
		}
	}
	wg.Wait()
	for _, l := range all {
		ld.table.rankFound(l.body)
	}
	for _, d := range ld.dirs {
		wg.Go(func() {
			ld.catalogs.recoverPack(context.Background(), d, recoveryAtOpen)
			d.age(ld.touches.Load(), 0) // nothing is being read yet
		})
	}
	wg.Wait()
	return nil
}

// loadDir reads back one directory. What is not ours is moved out of the way.
func (ld *loader) loadDir(d *dir, r *restoration) (found []loaded, err error) {
	if _, err := d.bringBack(); err != nil { // a crash has interrupted that
		return nil, err
	}
	root := filepath.Join(d.path, "blocks")
	shards, err := os.ReadDir(root)
	if err != nil {
		return nil, err
	}
	for _, s := range shards {
		path := filepath.Join(root, s.Name())
		if n, err := strconv.ParseUint(s.Name(), 16, 8); err != nil || !s.IsDir() || s.Name() != shardName(byte(n)) {
			ld.quarantine(d, errName, path)
			continue
		}
		names, err := os.ReadDir(path)
		if err != nil {
			return nil, err
		}
		size := int64(pageSize)
		if info, err := s.Info(); err == nil {
			size = max(size, info.Size())
		}
		d.mu.Lock()
		d.mu.shards[s.Name()] = true
		d.mu.used += size
		d.mu.Unlock()
		for _, name := range names {
			l, err := ld.loadName(r, s.Name(), name, names)
			if err != nil {
				return nil, err
			}
			if l.body != nil {
				found = append(found, l)
			}
		}
	}
	return found, ld.trimQuarantine(d)
}

// loadName looks at one name of a shard; an index stands for its pair. names are all of them, in order.
func (ld *loader) loadName(r *restoration, shardName string, name fs.DirEntry, names []fs.DirEntry) (loaded, error) {
	d := r.dir
	has := func(name string) bool {
		i, found := slices.BinarySearchFunc(names, name, func(e fs.DirEntry, name string) int { return strings.Compare(e.Name(), name) })
		return found && names[i].Type().IsRegular()
	}
	path := filepath.Join(d.path, "blocks", shardName, name.Name())
	if strings.HasSuffix(name.Name(), newSuffix) && name.Type().IsRegular() {
		if path == d.packPath() {
			return loaded{}, nil
		}
		l, err := ld.loadSealed(d, path, name)
		if err == nil && l.body == nil {
			err = os.Remove(path) // its writer is no more
		}
		if os.IsNotExist(err) {
			err = nil // somebody removed it just now
		}
		return l, err
	}
	text, isIndex := strings.CutSuffix(name.Name(), ".idx")
	id, err := strconv.ParseInt(text, 10, 64)
	if err != nil || id <= 0 || text != strconv.FormatInt(id, 10) || shard(id) != shardName || !name.Type().IsRegular() {
		ld.quarantine(d, errName, path)
		return loaded{}, nil
	}
	if !isIndex {
		if has(text + ".idx") {
			return loaded{}, nil
		}
		if _, err := os.Lstat(d.indexPath(id)); os.IsNotExist(err) {
			ld.log.Debug("removed cached data without an index", "path", path)
			return loaded{}, os.Remove(path)
		}
		return loaded{}, nil
	}
	if b := r.deferredBody(id); b != nil && has(text) {
		return loaded{body: b}, nil
	}
	l, err := ld.table.loadPair(d, id)
	switch {
	case err == nil:
		return l, nil
	case judge(err) == faultDevice, judge(err) == faultCaller:
		return loaded{}, err // the file is not to blame
	}
	ld.quarantine(d, err, d.indexPath(id), d.dataPath(id))
	return loaded{}, nil
}

// loadPair reads an index and compares it with its data file. It returns no
// body, and no error, for a pair that holds nothing; that is removed.
func (ft *fileTable) loadPair(d *dir, id int64) (loaded, error) {
	stat, err := os.Lstat(d.indexPath(id))
	if err != nil {
		return loaded{}, err
	}
	index, err := ft.open(d.indexPath(id), os.O_RDONLY)
	if err != nil {
		return loaded{}, err
	}
	defer index.Close()
	r := bufio.NewReaderSize(io.NewSectionReader(index, 0, stat.Size()), int(min(stat.Size(), 64<<10)))
	top := make([]byte, headerSize)
	n, err := io.ReadFull(r, top)
	if errors.Is(err, syscall.EIO) {
		return loaded{}, errSector
	}
	if err != nil && judge(err) != faultFile {
		return loaded{}, err
	}
	h, err := decodeHeader(top[:n])
	switch {
	case errors.Is(err, errFormat):
		return loaded{}, because(&fs.PathError{Op: "open cache", Path: d.indexPath(id), Err: syscall.EPROTONOSUPPORT},
			"a newer version of goosefs wrote it, and this version reads format %d; install that version again, or move %s to another place to start empty",
			FileFormat, filepath.Join(d.path, "blocks"))
	case err != nil:
		return loaded{}, err
	case h.storeID != d.storeID, h.info.ID != id:
		return loaded{}, errForeign
	case stat.Size() != indexSize(h.info):
		return loaded{}, errLength
	}
	var ds unix.Stat_t
	if err := unix.Lstat(d.dataPath(id), &ds); err != nil {
		return loaded{}, err
	}
	if ds.Mode&unix.S_IFMT != unix.S_IFREG || ds.Size != h.info.Length {
		return loaded{}, errLength
	}

	b := newBody(&entry{info: h.info}, d)
	b.kept.Store(h.kept)
	b.written = ds.Mtim.Nano()
	if err := ft.loadRecords(b, r); errors.Is(err, syscall.EIO) {
		return loaded{}, errSector
	} else if err != nil {
		return loaded{}, err
	}
	b.charge = overhead(h.info, d.quota.Load()) + max(0, diskBytes(stat)-pageSize)
	for _, k := range b.blocks.All() {
		b.charge += k.charge.Load()
	}
	if lost := h.info.Length - b.bytesLocked(); h.kept && lost > 0 {
		ft.log.Error("lost data that had no other copy", "path", d.dataPath(id), "bytes", lost)
	}
	if b.blocks.Len() == 0 {
		return loaded{}, removeBoth(d.indexPath(id), d.dataPath(id))
	}
	ft.open.reconcile(b, ds.Blocks*512)
	return loaded{b, stat.ModTime()}, nil
}

// loadRecords takes in the records that fit their place. The others are damage.
func (ft *fileTable) loadRecords(b *body, r io.Reader) error {
	info := b.entry.info
	var slot [8]byte
	for chunk := range info.chunks() {
		if _, err := io.ReadFull(r, slot[:]); err != nil {
			return err
		}
		record := binary.LittleEndian.Uint64(slot[:])
		if record == absent {
			continue
		}
		near := record == makeNearRecord(info.ID, chunk, uint32(record))
		if !near && record != makeRecord(info.ID, chunk, uint32(record)) {
			ft.counts.damaged.Add(1)
			continue
		}
		b.setSlotLocked(chunk, record)
		p, _ := slotOf(chunk)
		b.paid[p] = true
		index := info.blockOf(chunk)
		k := b.blocks.Get(index)
		if k == nil {
			k = &block{body: b, index: index}
			k.near.Store(near)
			b.blocks.Set(index, k)
		}
		if !near {
			k.near.Store(false)
		}
		k.bytes += info.chunkLen(chunk)
		k.charge.Add(allocated(info, chunk))
	}
	return nil
}

// reconcile frees the space of chunks that have no record, if there may be any: a
// crash came between the two. How much is on disk does not tell, for others may
// lack the bytes that their records speak of. What cannot be freed is paid for: the file system
// has no holes, somebody who was handed a descriptor in an earlier life of the
// cache still reads from it, or it is the file system's own.
func (open opener) reconcile(b *body, onDisk int64) {
	info := b.entry.info
	may := overhead(info, b.dir.quota.Load()) - pageSize
	for _, k := range b.blocks.All() {
		may += k.charge.Load()
	}
	if int64(b.records()) == info.chunks() && onDisk <= may {
		return
	}
	if data, err := open(b.dir.dataPath(info.ID), os.O_RDWR); err == nil {
		if data.lockAlone() {
			b.punchGaps(data)
		}
		_ = data.Close()
	}
	var s unix.Stat_t
	if err := unix.Lstat(b.dir.dataPath(info.ID), &s); err == nil {
		onDisk = s.Blocks * 512
	}
	b.charge += max(0, onDisk-may)
}

// records is how many chunks have one.
func (b *body) records() (n int) {
	for _, pg := range b.pages.All() {
		n += pg.used
	}
	return n
}

// punchGaps frees every run of chunks without a record, as far as that works.
func (b *body) punchGaps(data diskFile) {
	if s, err := data.stat(); err != nil || s.linked { // its writer may still need the bytes, see create.go
		return
	}
	chunks := b.entry.info.chunks()
	first := int64(-1)
	for chunk := range chunks + 1 {
		gap := chunk < chunks && b.slotLocked(chunk) == absent
		if gap && first < 0 {
			first = chunk
		}
		if !gap && first >= 0 {
			if data.punch(first*ChunkSize, (chunk-first)*ChunkSize) != nil {
				return
			}
			first = -1
		}
	}
}

// diskBytes is the space that a file takes.
func diskBytes(info fs.FileInfo) int64 {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return s.Blocks * 512
	}
	return info.Size()
}

// maxQuarantine and quarantineShare bound what a directory keeps of files that
// are not ours: so many bytes, and that part of its quota.
const (
	maxQuarantine   = 64 << 20
	quarantineShare = 16
)

// quarantine moves paths out of the cache's way. It runs while the cache is
// opened; trimQuarantine charges for what is kept.
func (ld *loader) quarantine(d *dir, reason error, paths ...string) {
	for _, path := range paths {
		if _, err := os.Lstat(path); os.IsNotExist(err) {
			continue
		}
		ld.counts.quarantined.Add(1)
		to, err := d.moveToQuarantine(path)
		ld.log.Warn("unusable file in the cache directory, moved to quarantine", "path", path, "to", to, "reason", reason, "err", err)
		if judge(err) == faultDevice {
			ld.table.failDir(d, err)
		}
	}
}

// moveToQuarantine finds a free name; the newest keep theirs longest.
func (d *dir) moveToQuarantine(path string) (to string, err error) {
	for n := range 1 << 20 {
		to = filepath.Join(d.path, "quarantine", fmt.Sprintf("%s.%d", filepath.Base(path), n))
		if _, err := os.Lstat(to); os.IsNotExist(err) {
			break
		}
	}
	return to, os.Rename(path, to)
}

// trimQuarantine removes the oldest until the rest is within bounds, and
// charges the directory for the rest.
func (ld *loader) trimQuarantine(d *dir) error {
	root := filepath.Join(d.path, "quarantine")
	names, err := os.ReadDir(root)
	if err != nil {
		return err
	}
	type kept struct {
		path string
		info fs.FileInfo
		size int64
	}
	var all []kept
	var total int64
	for _, n := range names {
		info, err := n.Info()
		if err != nil {
			continue
		}
		k := kept{filepath.Join(root, n.Name()), info, treeBytes(filepath.Join(root, n.Name()))}
		all = append(all, k)
		total += k.size
	}
	slices.SortFunc(all, func(a, b kept) int {
		return cmp.Or(a.info.ModTime().Compare(b.info.ModTime()), cmp.Compare(a.path, b.path))
	})
	for _, k := range all {
		if total <= min(maxQuarantine, d.quota.Load()/quarantineShare) {
			break
		}
		if err := os.RemoveAll(k.path); err != nil {
			ld.log.Warn("cannot empty the quarantine", "path", k.path, "err", err)
			continue
		}
		total -= k.size
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.used += total
	return nil
}

// treeBytes is the space a file or folder takes.
func treeBytes(path string) (total int64) {
	_ = filepath.WalkDir(path, func(_ string, e fs.DirEntry, err error) error {
		if err != nil {
			return nil // what cannot be seen is not counted
		}
		if info, err := e.Info(); err == nil {
			total += diskBytes(info)
		}
		return nil
	})
	return total
}

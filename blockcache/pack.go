package blockcache

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"goosefs/blockcache/pack"
	"goosefs/internal/host/pagecache"

	"golang.org/x/sys/unix"
)

// packGrowth is the step in which a pack gets longer. Writes within its length keep file systems from preallocating.
const packGrowth = 4 << 20

// packOverhead is what a pack takes beside its records: a page for its header, and one for the file system's map of its holes. The
// nameSpace of the records pays for further pages of that map.
const packOverhead = 2 * pageSize

// packer keeps the pack of a directory, and its catalog (catalog.go). There is a pack while it has records.
type packer struct {
	*resources
	dir *dir

	unable atomic.Bool // the file system cannot free single pages: small files are files of their own
	exists atomic.Bool // current is not nil; for those who hold dir.mu

	recovery *recovery // nil: it is done; used by Open, and then by one goroutine

	// mu guards all packFiles of the directory. It is held while one is written or punched, never while it is read.
	mu struct {
		sync.Mutex
		cluster string    // for the next pack's header
		current *packFile // nil: there is none
		lost    loss      // see [packer.takeLoss]
		catalog catalog
	}
}

// packFile is an open pack. Its fields from size on are guarded by packer.mu.
type packFile struct {
	id     PackID
	file   diskFile
	header pack.Header
	state  diskState // when it was opened
	reader *pack.Reader
	cold   *pack.Reader      // see disk.go
	direct *pagecache.Reader // of cold; nil: the file has no such means
	shared sharedIndex

	size    int64
	space   pack.Space
	unknown int64         // bytes that count as used until the recovery has seen them
	records int           // files that are not retired yet, and one for a recovery
	stuck   []pack.Extent // could not be punched yet; still counted as used
	closed  bool
}

// packName is the id that a pack is named by. No file has it.
const packName = 0

// packPath ends like the name of a file whose writer has died, so versions that know no packs remove it.
func (d *dir) packPath() string { return d.dataPath(packName) + ".pack" + newSuffix }

// errNoPack says that a directory cannot have a pack.
var errNoPack = errors.New("the file system cannot free single pages of a file")

// addRecord writes a record. The caller has reserved its size, and packOverhead for a new pack. spent is how much of
// that is used now, even if it fails.
func (pk *packer) addRecord(r pack.Record, content []byte) (p *packFile, at pack.Extent, spent int64, err error) {
	pk.mu.Lock()
	defer pk.mu.Unlock()
	if pk.mu.current == nil {
		if p, err = pk.createPack(pk.mu.cluster); err != nil {
			return nil, at, 0, err
		}
		pk.usePackLocked(p)
		spent = packOverhead
	}
	p = pk.mu.current
	at = p.space.Take(pack.Size(r.Length))
	if end := at.At + at.Size; end > p.size {
		size := (end/packGrowth + 1) * packGrowth
		if err = p.file.Truncate(size); err == nil {
			p.size = size
		}
	}
	if err == nil {
		err = p.header.Write(p.file, at.At, r, content)
	}
	if err != nil {
		return nil, at, spent + at.Size - pk.freeLocked(p, at), err
	}
	pk.noteRecordLocked(p, at, r)
	return p, at, spent + at.Size, nil
}

// createPack creates an empty pack. If it fails, nothing is left.
func (pk *packer) createPack(cluster string) (*packFile, error) {
	var disk unix.Statfs_t
	if err := unix.Statfs(pk.dir.path, &disk); err == nil && disk.Bsize > pageSize {
		return nil, errNoPack
	}
	file, err := pk.open.createSparse(pk.dir.packPath(), packGrowth)
	if err != nil {
		return nil, err
	}
	header := pack.Header{StoreID: pk.dir.storeID, Salt: rand.Uint64(), Cluster: pack.ClusterSum(cluster)}
	if err = file.punch(pageSize, pageSize); errors.Is(err, syscall.EOPNOTSUPP) || errors.Is(err, syscall.ENOSYS) {
		err = errNoPack
	}
	if err == nil {
		_, err = file.WriteAt(header.Encode(), 0)
	}
	var p *packFile
	if err == nil {
		p, err = pk.newPackFile(file, header)
	}
	if err != nil {
		_ = file.Close()
		_ = os.Remove(pk.dir.packPath())
	}
	return p, err
}

func (pk *packer) newPackFile(file diskFile, header pack.Header) (*packFile, error) {
	state, err := file.stat()
	if err != nil {
		return nil, err
	}
	p := &packFile{id: PackID(max(1, rand.Uint64())), file: file, header: header, state: state, size: state.size}
	p.reader = header.Reader(file, &pk.dir.seeks)
	p.cold = p.reader
	if plain, ok := file.(osFile); ok {
		p.direct = pagecache.NewReader(plain.File, pagecache.Bypass)
		p.cold = p.reader.By(p.direct)
	}
	return p, nil
}

// removeRecord takes the record of a file out of its pack, and releases its space.
func (pk *packer) removeRecord(id int64, r packed) {
	pk.mu.Lock()
	defer pk.mu.Unlock()
	r.pack.records--
	r.pack.shared.update(id, r.at, false)
	if !r.pack.closed {
		pk.logLocked(appendEntry(nil, entryRemoved, uint64(id), uint64(r.at.At/pageSize)))
	}
	pk.dir.release(nameSpace + pk.freeLocked(r.pack, r.at))
}

// noteRecordLocked counts a new record, and enters it in the shared index and the catalog.
func (pk *packer) noteRecordLocked(p *packFile, at pack.Extent, r pack.Record) {
	p.records++
	p.shared.fit(p.records)
	p.shared.update(r.ID, at, true)
	s := savedBlock{info: FileInfo{r.ID, r.Length, r.BlockSize}, place: at.At / pageSize, touched: pk.touches.Load(), last: pk.past.now(), class: onceClass}
	if r.Near {
		s.class = nearClass
	}
	pk.logLocked(s.append(nil, entryPacked))
}

// usePackLocked puts a pack into service.
func (pk *packer) usePackLocked(p *packFile) {
	pk.mu.current = p
	pk.exists.Store(true)
	pk.logLocked(appendEntry(nil, entryPack, p.header.Salt))
	pk.dir.mu.Lock()
	defer pk.dir.mu.Unlock()
	pk.dir.mu.rows.pack = p
}

// takeLoss returns the dormant files that have gone with their packs since the last call.
func (pk *packer) takeLoss() (lost loss) {
	pk.mu.Lock()
	defer pk.mu.Unlock()
	lost, pk.mu.lost = pk.mu.lost, loss{}
	return lost
}

// freeLocked frees a place, and with the last record the whole pack. It returns how many bytes the caller may release.
func (pk *packer) freeLocked(p *packFile, at pack.Extent) (freed int64) {
	switch {
	case p.closed:
	case p.records == 0 || pk.dir.isFailed():
		return at.Size + pk.discardLocked()
	case p.file.punch(at.At, at.Size) == nil:
		p.space.Free(at)
	default:
		_, _ = p.file.WriteAt(make([]byte, pack.DataOffset), at.At) // so that the next start does not find it
		p.stuck = append(p.stuck, at)
		return 0
	}
	return at.Size
}

// discardLocked removes the pack, and returns what it took beside the records of active files. It is emptied first, so that processes which
// have it open keep no space.
func (pk *packer) discardLocked() (freed int64) {
	p := pk.mu.current
	if p == nil {
		return 0
	}
	if !pk.dir.isFailed() {
		_ = p.file.Truncate(0)
		if p.isAt(pk.dir.packPath()) {
			_ = os.Remove(pk.dir.packPath()) // what stays is removed at the next start
		}
	}
	pk.closePackLocked()
	for _, at := range p.stuck {
		freed += at.Size
	}
	return freed + packOverhead + p.unknown + pk.dir.forgetDormant(&pk.mu.lost)
}

func (pk *packer) closePackLocked() {
	if p := pk.mu.current; p != nil {
		p.shared.close()
		if _ = p.file.Close(); p.direct != nil {
			p.direct.Close()
		}
		p.closed, pk.mu.current = true, nil
		pk.exists.Store(false)
	}
}

// closePack leaves the pack and the catalog on the disk.
func (pk *packer) closePack() {
	pk.mu.Lock()
	defer pk.mu.Unlock()
	pk.closePackLocked()
	pk.mu.catalog.close()
}

// restartPack removes the pack and the catalog. The next ones are those of another cluster.
func (pk *packer) restartPack(cluster string) {
	pk.mu.Lock()
	defer pk.mu.Unlock()
	pk.dir.release(pk.discardLocked())
	pk.removeCatalogLocked()
	pk.mu.cluster = cluster
}

// isAt says whether the pack has a name. One that cannot be looked up for now counts as there.
func (p *packFile) isAt(path string) bool {
	var s unix.Stat_t
	if err := unix.Lstat(path, &s); err != nil {
		return judge(err) == faultCaller
	}
	return s.Dev == p.state.dev && s.Ino == p.state.ino
}

// checkPack gives up a pack that another program has removed, replaced or emptied, and says so. It also frees what could not be freed before.
func (pk *packer) checkPack() (vanished bool) {
	pk.mu.Lock()
	defer pk.mu.Unlock()
	p := pk.mu.current
	if p == nil {
		return false
	}
	if _, err := pack.ReadHeader(p.file); err == pack.ErrMismatch || !p.isAt(pk.dir.packPath()) {
		pk.dir.release(pk.discardLocked())
		return true
	}
	p.stuck = slices.DeleteFunc(p.stuck, func(at pack.Extent) bool {
		if p.file.punch(at.At, at.Size) != nil {
			return false
		}
		p.space.Free(at)
		pk.dir.release(at.Size)
		return true
	})
	return false
}

// openPack opens the pack of a directory, if there is one. One that cannot be used is removed: all that it holds can be fetched again.
func (pk *packer) openPack() (p *packFile, err error) {
	stat, err := os.Lstat(pk.dir.packPath())
	if err != nil || !stat.Mode().IsRegular() {
		return nil, nil // anything else is moved to the quarantine
	}
	file, err := pk.open(pk.dir.packPath(), os.O_RDWR)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	header, err := pack.ReadHeader(file)
	if err == nil && (header.StoreID != pk.dir.storeID || header.Cluster != pack.ClusterSum(pk.dir.cluster)) {
		err = errOtherPack
	}
	if err == nil {
		p, err = pk.newPackFile(file, header)
	}
	if err == nil {
		p.unknown = diskBytes(stat)
		return p, nil
	}
	defer file.Close()
	if judge(err) != faultFile && !errors.Is(err, syscall.EIO) {
		return nil, err // the file is not to blame
	}
	pk.notePackDropped(err)
	_ = file.Truncate(0)
	return nil, os.Remove(pk.dir.packPath())
}

func (pk *packer) notePackDropped(reason error) {
	pk.counts.damaged.Add(1)
	pk.log.Warn("cannot use the pack of small files, dropped", "path", pk.dir.packPath(), "reason", reason)
}

var errOtherPack = errors.New("it belongs to another worker or cluster")

// recovery looks at the parts of a pack that the catalog calls free, after each start. As a rule they are holes, which cost no
// read. It adopts the records that it finds there, and punches the rest. So it repairs what a power cut has left, and rebuilds a
// catalog that is missing or damaged, while the cache serves. Until it is done, new records go behind the pack's old end.
type recovery struct {
	pack *packFile
	gap  pack.Extent // what is left of the one that it is in
	end  int64
}

const (
	recoveryAtOpen = 256     // steps that Open takes itself, so that a small cache is whole at once
	recoveryStep   = 1 << 20 // bytes without a record that one step reads at most
)

// recoverPack takes so many steps at most. It ends early at an error that may pass.
func (cat *cataloger) recoverPack(ctx context.Context, d *dir, steps int) {
	for r := d.packer.recovery; r != nil && steps > 0 && ctx.Err() == nil && !d.isHung(); steps-- {
		err := cat.recoverNext(d, r)
		if err == nil {
			continue
		}
		if judge(err) != faultCaller {
			d.packer.endRecovery(err)
		}
		return
	}
}

// recoverNext takes one step. It returns [io.EOF] if there is nothing left.
func (cat *cataloger) recoverNext(d *dir, r *recovery) error {
	p := r.pack
	d.packer.mu.Lock()
	if r.gap.Size == 0 {
		r.gap = p.space.Gap(r.gap.At, r.end)
	}
	done := p.closed || r.gap.Size == 0
	d.packer.mu.Unlock()
	if done {
		return io.EOF
	}
	data, err := p.file.NextData(r.gap.At)
	if err != nil {
		return err
	}
	end := r.gap.End()
	from := min(data/pageSize*pageSize, end)
	at, record, err := d.packer.findRecord(p, from, end)
	if err != nil {
		return err
	}
	if at > from && p.file.punch(from, at-from) != nil {
		return errNoPack
	}
	if record.ID != 0 {
		cat.adopt(d, packed{p, pack.Extent{At: at, Size: pack.Size(record.Length)}}, record)
		at += pack.Size(record.Length)
	}
	r.gap = pack.Extent{At: at, Size: end - at}
	return nil
}

// findRecord returns the first record from an offset on, or none and how far it has looked. It passes over a few bad sectors.
func (pk *packer) findRecord(p *packFile, from, end int64) (at int64, r pack.Record, err error) {
	for at = from; at < min(end, from+recoveryStep); at += pageSize {
		r, err = p.header.RecordAt(p.file, at, min(end, p.state.size))
		if errors.Is(err, syscall.EIO) && pk.dir.readErrors.Add(1) < maxReadErrors {
			continue
		}
		pk.dir.readErrors.Store(0)
		if err != pack.ErrMismatch {
			return at, r, err
		}
	}
	return at, pack.Record{}, nil
}

// adopt brings a record into service, or frees it if the cache has the file already.
func (cat *cataloger) adopt(d *dir, at packed, r pack.Record) {
	e, same := cat.table.acquire(FileInfo{r.ID, r.Length, r.BlockSize})
	defer cat.table.release(e)
	e.names.Lock()
	defer e.names.Unlock()
	if !d.packer.chargeFound(at, r) {
		return
	}
	e.mu.Lock()
	d.mu.Lock()
	ok := same && e.mu.body == nil && !e.mu.retired && d.mu.rows.pack == at.pack
	d.mu.Unlock()
	if ok {
		e.mu.body = newPackedBody(e, d, &at, r.Near)
		d.found(e.mu.body.blocks.Get(0), cat.touches.Add(1))
	}
	e.mu.Unlock()
	if !ok {
		d.packer.removeRecord(r.ID, at)
		return
	}
	cat.changes.note(blockKey{r.ID, 0})
}

// chargeFound accounts for a record that was found. It is false if its pack is closed.
func (pk *packer) chargeFound(at packed, r pack.Record) bool {
	pk.mu.Lock()
	defer pk.mu.Unlock()
	p := at.pack
	if p.closed || !p.space.Found(at.at) {
		return false
	}
	counted := min(p.unknown, at.at.Size)
	p.unknown -= counted
	pk.dir.charge(nameSpace + at.at.Size - counted)
	pk.noteRecordLocked(p, at.at, r)
	return true
}

// endRecovery opens the free space of the pack to new records. After any error but [io.EOF] it gives up the pack.
func (pk *packer) endRecovery(err error) {
	p := pk.recovery.pack
	pk.recovery = nil
	pk.mu.Lock()
	defer pk.mu.Unlock()
	switch p.records--; {
	case p.closed:
	case err != io.EOF:
		pk.notePackDropped(err)
		pk.dir.release(pk.discardLocked())
		pk.dir.cleared.Store(true)
	case p.records == 0:
		pk.dir.release(pk.discardLocked())
	default:
		pk.dir.release(p.unknown)
		p.unknown = 0
		p.space.Unfence()
	}
}

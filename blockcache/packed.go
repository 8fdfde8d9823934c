package blockcache

import (
	"errors"
	"syscall"
	"time"

	"goosefs/blockcache/pack"
)

// packed is the place of a body in a pack. It can only be read: all chunks are there from the start, and a damaged one takes the body
// with it.
type packed struct {
	pack *packFile
	at   pack.Extent
}

// inHead is the slot of a packed chunk, whose checksum is in the head of its record.
const inHead = 1 << 32

// readPacked is [Cache.readVerified] for a packed file.
func (c *Cache) readPacked(s span, buf []byte) (good int, ok bool) {
	b, info := s.body, s.body.entry.info
	err := s.block.packReader().Read(b.packed.at.At, info.ID, info.Length, buf, s.first*ChunkSize)
	if errors.Is(err, syscall.EIO) { // see badSectors
		disk := directReader(func(p []byte, off int64) (int, error) { return c.open.readPack(b.dir, p, off) })
		err = b.packed.pack.reader.By(disk).Read(b.packed.at.At, info.ID, info.Length, buf, s.first*ChunkSize)
	}
	if err != nil {
		c.table.packedFailed(b, err)
		return 0, false
	}
	b.dir.readErrors.Store(0)
	return len(buf), true
}

// packedFailed handles an error of a read from a pack. One bad sector costs the file, many in a row the directory.
func (ft *fileTable) packedFailed(b *body, err error) {
	if err == pack.ErrMismatch || errors.Is(err, syscall.EIO) && !b.noteBadSector(0, err) {
		err = errDamaged
	}
	ft.openFailed(b, err)
}

// Packs says whether the file goes into a pack if all of it is put at once.
func (f *File) Packs() bool { return f.cache.packs(f.entry.info) }

func (c *Cache) packs(info FileInfo) bool {
	return c.pack && pack.Fits(info.Length) && info.Length <= info.BlockSize
}

// packedCost is what to reserve for a new body in a pack, which may be new, too.
func packedCost(info FileInfo) int64 { return nameSpace + pack.Size(info.Length) + packOverhead }

// createPacked writes a file into the pack. It takes over the reserved packedCost, and releases what is not needed.
func (pk *packer) createPacked(e *entry, content []byte, near bool) (*body, error) {
	r := pack.Record{ID: e.info.ID, Length: e.info.Length, BlockSize: e.info.BlockSize, Time: time.Now().UnixNano(), Near: near, Sums: pack.Sums(content)}
	p, at, spent, err := pk.addRecord(r, content)
	if err != nil {
		pk.dir.release(packedCost(e.info) - spent)
		return nil, err
	}
	pk.dir.release(packedCost(e.info) - nameSpace - spent)
	return newPackedBody(e, pk.dir, &packed{p, at}, near), nil
}

func newPackedBody(e *entry, d *dir, p *packed, near bool) *body {
	b := newBody(e, d)
	b.packed, b.charge = p, nameSpace+p.at.Size
	for chunk := range e.info.chunks() {
		b.setSlotLocked(chunk, inHead)
	}
	k := &block{body: b, bytes: e.info.Length}
	k.near.Store(near)
	k.charge.Store(p.at.Size)
	b.blocks.Set(0, k)
	return b
}

// inOpenPack says whether the body's pack is still in service.
func (b *body) inOpenPack() bool {
	b.dir.packer.mu.Lock()
	defer b.dir.packer.mu.Unlock()
	return !b.packed.pack.closed
}

// ownBody returns the body of a file for those who need a descriptor that begins with its bytes. A file in a pack is moved into a
// file of its own first. ErrTooMany says that there is no room for that.
// verifies says whether the reader that is to get the file verifies what it reads.
func (c *Cache) ownBody(e *entry, verifies bool) (*body, error) {
	for moved := false; ; moved = true {
		switch b := e.body(); {
		case b == nil || b.bypassed() || !c.table.readDeferred(b):
			return nil, ErrMiss
		case !verifies && !b.dir.trusted:
			return nil, ErrUntrusted
		case b.packed == nil:
			return b, nil
		case moved:
			return nil, ErrMiss
		}
		if err := c.unpack(e); err != nil {
			return nil, err
		}
	}
}

func (e *entry) body() *body {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.mu.body
}

// unpack moves a file out of its pack. It stays cached all the while, and stays in the pack if that fails.
func (c *Cache) unpack(e *entry) error {
	s, ok := e.pin(0, int(e.info.Length), nil)
	if !ok {
		return ErrMiss
	}
	old, d, near := s.body, s.body.dir, s.block.near.Load()
	defer c.table.unpin(old, s.block)
	if old.packed == nil {
		return nil
	}
	content := make([]byte, e.info.Length)
	if _, ok := c.readPacked(s, content); !ok {
		return ErrMiss
	}
	for chunk := range e.info.chunks() {
		s.records[chunk] = recordOf(e.info.ID, chunk, content[chunk*ChunkSize:][:e.info.chunkLen(chunk)], near)
	}
	if !c.evictor.reserve(d, whole(e.info)+pageSize, near) {
		return ErrTooMany
	}
	err := c.replacePacked(s, content)
	switch judge(err) {
	case noFault:
		return nil
	case faultDevice:
		c.table.failDir(d, err)
		return ErrMiss
	case faultSpace:
		d.full()
		c.evictor.wake()
	}
	return ErrTooMany
}

// replacePacked puts a pair in the place of a pinned body, unless that is gone. It takes over the reserved space: that of the whole
// file, and a page for its shard.
func (c *Cache) replacePacked(s span, content []byte) error {
	old, e, d := s.body, s.body.entry, s.body.dir
	e.names.Lock()
	defer e.names.Unlock()
	b := newBody(e, d)
	b.charge = whole(e.info)
	if e.body() != old {
		d.release(b.charge + pageSize)
		return nil
	}
	made, err := d.makeShard(e.info.ID)
	if !made {
		d.release(pageSize)
	}
	var data, index diskFile
	if err == nil {
		data, index, err = c.createPair(d, e.info)
	}
	if err != nil {
		d.release(b.charge)
		return err
	}
	if _, err = data.WriteAt(content, 0); err == nil {
		_, err = index.WriteAt(encodeSlots(s.records), slotOffset(0))
	}
	if state, err := data.stat(); err == nil {
		b.written = state.changed
	}
	c.fds.release(c.fds.add(b, data, index))
	k := &block{body: b, bytes: e.info.Length}
	b.blocks.Set(0, k)
	for chunk, record := range s.records {
		b.setSlotLocked(int64(chunk), record)
		b.trustLocked(int64(chunk), record)
		k.charge.Add(allocated(e.info, int64(chunk)))
	}

	e.mu.Lock()
	replaced := err == nil && !old.gone
	if replaced {
		k.near.Store(s.block.near.Load())
		b.pinned.Store(old.pinned.Load())
		old.detachLocked()
		e.mu.body, old.successor = b, b
	}
	e.mu.Unlock()
	if !replaced {
		err = errors.Join(err, b.unlink())
		c.table.retire(b)
		return err
	}
	d.succeed(k, s.block, c.touches.Add(1))
	return nil
}

// packedPair stands in for the files of a body in a pack, which has none. It need not be released.
func (b *body) packedPair() *pair { return &pair{body: b} }

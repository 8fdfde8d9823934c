package blockcache

import (
	"errors"
	"io"
	"syscall"
	"time"

	"goosefs/internal/pack"
)

// packed is the place of a body in a pack. It stands in for the body's data file, and can only be read: all chunks are there from
// the start, and a damaged one takes the body with it.
type packed struct {
	pack *packFile
	at   pack.Extent
}

func (p *packed) ReadAt(b []byte, off int64) (int, error) {
	return p.pack.file.ReadAt(b, p.at.At+pack.DataOffset+off)
}

func (*packed) WriteAt([]byte, int64) (int, error) { return 0, syscall.EBADF }
func (*packed) Truncate(int64) error               { return syscall.EBADF }
func (*packed) punch(_, _ int64) error             { return syscall.EBADF }
func (*packed) stat() (diskState, error)           { return diskState{}, syscall.EBADF }
func (*packed) NextData(off int64) (int64, error)  { return off, nil }
func (*packed) Close() error                       { return nil }
func (*packed) Sync() error                        { return nil }
func (*packed) writeOut() error                    { return nil }
func (*packed) writeBack(_, _ int64)               {}
func (*packed) lockAlone() bool                    { return true } // other processes check what they read
func (*packed) unlock()                            {}

// readAligned reads from a pack that was opened with O_DIRECT.
func (p *packed) readAligned(file diskFile, b []byte, off int64) (int, error) {
	buf := alignedBuffer(int(min(int64(len(b)+pageSize), p.at.Size-off)))
	n, err := file.ReadAt(buf, p.at.At+off)
	if n = copy(b, buf[min(n, pack.DataOffset):n]); n < len(b) && err == nil {
		err = io.EOF
	}
	return n, err
}

// Packs says whether the file goes into a pack if all of it is put at once.
func (f *File) Packs() bool { return f.cache.packs(f.entry.info) }

func (c *Cache) packs(info FileInfo) bool {
	return c.pack && pack.Fits(info.Length) && info.Length <= info.BlockSize
}

// packedCost is what to reserve for a new body in a pack, which may be new, too.
func packedCost(info FileInfo) int64 { return nameSpace + pack.Size(info.Length) + packOverhead }

// createPacked writes a file into the pack. It takes over the reserved packedCost, and releases what is not needed.
func (c *Cache) createPacked(e *entry, d *dir, content []byte, near bool) (*body, error) {
	r := pack.Record{ID: e.info.ID, Length: e.info.Length, BlockSize: e.info.BlockSize, Time: time.Now().UnixNano(), Near: near, Sums: pack.Sums(content)}
	p, at, spent, err := c.addRecord(d, r, content)
	if err != nil {
		d.release(packedCost(e.info) - spent)
		return nil, err
	}
	d.release(packedCost(e.info) - nameSpace - spent)
	return newPackedBody(e, d, &packed{p, at}, r), nil
}

func newPackedBody(e *entry, d *dir, p *packed, r pack.Record) *body {
	b := newBody(e, d)
	b.packed, b.charge = p, nameSpace+p.at.Size
	for chunk := range e.info.chunks() {
		record := makeRecord(r.ID, chunk, r.Sums[chunk])
		if r.Near {
			record = makeNearRecord(r.ID, chunk, r.Sums[chunk])
		}
		b.setSlotLocked(chunk, record)
	}
	k := &block{body: b, bytes: r.Length}
	k.near.Store(r.Near)
	k.charge.Store(p.at.Size)
	b.blocks.Set(0, k)
	return b
}

func loadedRecord(d *dir, p *packFile, at pack.Extent, r pack.Record) loaded {
	e := &entry{info: FileInfo{ID: r.ID, Length: r.Length, BlockSize: r.BlockSize}}
	return loaded{newPackedBody(e, d, &packed{p, at}, r), time.Unix(0, r.Time)}
}

// indexPacked makes a body that was read back known to other processes.
func (b *body) indexPacked() {
	b.dir.packer.mu.Lock()
	defer b.dir.packer.mu.Unlock()
	p := b.packed.pack
	p.publishLocked(p.index.Set(b.entry.info.ID, b.packed.at.At))
}

// retirePacked frees the record of a body that no call uses any more.
func (b *body) retirePacked() {
	b.dir.removeRecord(b.entry.info.ID, b.packed.pack, b.packed.at)
	b.dir.release(nameSpace)
}

// inOpenPack says whether the body's pack is still in service.
func (b *body) inOpenPack() bool {
	b.dir.packer.mu.Lock()
	defer b.dir.packer.mu.Unlock()
	return !b.packed.pack.closed
}

// ownBody returns the body of a file for those who need a descriptor that begins with its bytes. A file in a pack is moved into a
// file of its own first. ErrTooMany says that there is no room for that.
func (c *Cache) ownBody(e *entry) (*body, error) {
	b := e.body()
	if b != nil && b.bypassed() {
		return nil, ErrMiss
	}
	if b != nil && b.packed != nil {
		if err := c.unpack(e); err != nil {
			return nil, err
		}
		b = e.body()
	}
	if b == nil || b.packed != nil {
		return nil, ErrMiss
	}
	return b, nil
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
	defer c.unpin(old, s.block)
	if old.packed == nil {
		return nil
	}
	content := make([]byte, e.info.Length)
	if _, ok := c.readVerified(s, old.packedPair(), content); !ok {
		return ErrMiss
	}
	if !c.reserveFor(d, whole(e.info)+pageSize, near) {
		return ErrTooMany
	}
	err := c.replacePacked(s, content)
	switch judge(err) {
	case noFault:
		return nil
	case faultDevice:
		c.failDir(d, err)
		return ErrMiss
	case faultSpace:
		d.full()
		c.wake()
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
		c.retire(b)
		return err
	}
	d.succeed(k, s.block, c.touches.Add(1))
	return nil
}

// packedPair stands in for the open files of a body in a pack. It need not be released.
func (b *body) packedPair() *pair { return &pair{data: b.packed, body: b} }

package blockcache

import (
	"context"
	"errors"
	"io"
	"syscall"

	"goosefs/blockcache/pack"
)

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
func (c *Cache) recoverPack(ctx context.Context, d *dir, steps int) {
	for r := d.packer.recovery; r != nil && steps > 0 && ctx.Err() == nil && !d.isHung(); steps-- {
		err := c.recoverNext(d, r)
		if err == nil {
			continue
		}
		if judge(err) != faultCaller {
			c.endRecovery(d, err)
		}
		return
	}
}

// recoverNext takes one step. It returns [io.EOF] if there is nothing left.
func (c *Cache) recoverNext(d *dir, r *recovery) error {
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
	at, record, err := d.findRecord(p, from, end)
	if err != nil {
		return err
	}
	if at > from && p.file.punch(from, at-from) != nil {
		return errNoPack
	}
	if record.ID != 0 {
		c.adopt(d, packed{p, pack.Extent{At: at, Size: pack.Size(record.Length)}}, record)
		at += pack.Size(record.Length)
	}
	r.gap = pack.Extent{At: at, Size: end - at}
	return nil
}

// findRecord returns the first record from an offset on, or none and how far it has looked. It passes over a few bad sectors.
func (d *dir) findRecord(p *packFile, from, end int64) (at int64, r pack.Record, err error) {
	for at = from; at < min(end, from+recoveryStep); at += pageSize {
		r, err = p.header.RecordAt(p.file, at, min(end, p.state.size))
		if errors.Is(err, syscall.EIO) && d.readErrors.Add(1) < maxReadErrors {
			continue
		}
		d.readErrors.Store(0)
		if err != pack.ErrMismatch {
			return at, r, err
		}
	}
	return at, pack.Record{}, nil
}

// adopt brings a record into service, or frees it if the cache has the file already.
func (c *Cache) adopt(d *dir, at packed, r pack.Record) {
	e, same := c.acquire(FileInfo{r.ID, r.Length, r.BlockSize})
	defer c.release(e)
	e.names.Lock()
	defer e.names.Unlock()
	if !c.chargeFound(d, at, r) {
		return
	}
	e.mu.Lock()
	d.mu.Lock()
	ok := same && e.mu.body == nil && !e.mu.retired && d.mu.rows.pack == at.pack
	d.mu.Unlock()
	if ok {
		e.mu.body = newPackedBody(e, d, &at, r.Near)
		d.found(e.mu.body.blocks.Get(0), c.touches.Add(1))
	}
	e.mu.Unlock()
	if !ok {
		d.removeRecord(r.ID, at)
		return
	}
	c.changes.note(blockKey{r.ID, 0})
}

// chargeFound accounts for a record that was found. It is false if its pack is closed.
func (c *Cache) chargeFound(d *dir, at packed, r pack.Record) bool {
	d.packer.mu.Lock()
	defer d.packer.mu.Unlock()
	p := at.pack
	if p.closed || !p.space.Found(at.at) {
		return false
	}
	counted := min(p.unknown, at.at.Size)
	p.unknown -= counted
	d.charge(nameSpace + at.at.Size - counted)
	c.noteRecordLocked(d, p, at.at, r)
	return true
}

// endRecovery opens the free space of the pack to new records. After any error but [io.EOF] it gives up the pack.
func (c *Cache) endRecovery(d *dir, err error) {
	p := d.packer.recovery.pack
	d.packer.recovery = nil
	d.packer.mu.Lock()
	defer d.packer.mu.Unlock()
	switch p.records--; {
	case p.closed:
	case err != io.EOF:
		c.notePackDropped(d, err)
		d.release(d.discardLocked())
		d.cleared.Store(true)
	case p.records == 0:
		d.release(d.discardLocked())
	default:
		d.release(p.unknown)
		p.unknown = 0
		p.space.Unfence()
	}
}

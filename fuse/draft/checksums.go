package draft

import (
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/extent"
)

// checksums are of the bytes in a data file, as programs gave them. So a fault of this host's disk does not get valid checksums on a
// worker. Each piece of the file has one, of a run of bytes in it that were written in order. Its lock is taken last.
type checksums struct {
	mu     sync.Mutex
	pieces map[int64]checksum // by offset
}

type checksum struct {
	crc      uint32
	from, to int32 // within the piece
}

// add notes bytes that were written.
func (c *checksums) add(p []byte, off int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pieces == nil {
		c.pieces = make(map[int64]checksum)
	}
	for len(p) > 0 {
		within := off % client.ChecksumPiece
		part, start := p[:min(int64(len(p)), client.ChecksumPiece-within)], off-within
		switch sum := c.pieces[start]; {
		case sum.to > 0 && within == int64(sum.to):
			c.pieces[start] = checksum{client.Checksum(sum.crc, part), sum.from, sum.to + int32(len(part))}
		case sum.to == 0 || within < int64(sum.to):
			c.pieces[start] = checksum{client.Checksum(0, part), int32(within), int32(within) + int32(len(part))}
		}
		p, off = p[len(part):], off+int64(len(part))
	}
}

// cut forgets the checksums that cover any byte from an offset on.
func (c *checksums) cut(off int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for start, sum := range c.pieces {
		if start+int64(sum.to) > off {
			delete(c.pieces, start)
		}
	}
}

// forget forgets the checksums that cover any byte below an offset.
func (c *checksums) forget(off int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.pieces, func(start int64, sum checksum) bool { return start+int64(sum.from) < off })
}

// of lists the checksums of the pieces that a range is cut into. 0 stands for one that is not known.
func (c *checksums) of(off, n int64) (crcs []uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for end := off + n; off < end; {
		length := min(end-off, client.ChecksumPiece-off%client.ChecksumPiece)
		sum := c.pieces[off]
		if sum.from != 0 || int64(sum.to) != length {
			sum.crc = 0
		}
		crcs, off = append(crcs, sum.crc), off+length
	}
	return crcs
}

// check compares bytes that were read with each checksum of which they have all bytes.
func (c *checksums) check(p []byte, off int64) error {
	end := off + int64(len(p))
	for start := off / client.ChecksumPiece * client.ChecksumPiece; start < end; start += client.ChecksumPiece {
		c.mu.Lock()
		sum := c.pieces[start]
		c.mu.Unlock()
		if from, to := start+int64(sum.from), start+int64(sum.to); off <= from && to <= end && client.Checksum(0, p[from-off:to-off]) != sum.crc {
			return fmt.Errorf("the mount's temporary file has other bytes from %d to %d than were written; check its disk: %w", from, to, syscall.EIO)
		}
	}
	return nil
}

// checkedData reads a data file and checks what it reads.
type checkedData struct {
	data     io.ReaderAt
	sums     *checksums
	released extent.Spans
}

// ReadAt implements [io.ReaderAt].
func (d checkedData) ReadAt(p []byte, off int64) (int, error) {
	if len(d.released.Within(off, off+int64(len(p)))) > 0 {
		return 0, errReleased
	}
	n, err := d.data.ReadAt(p, off)
	if err := d.sums.check(p[:n], off); err != nil {
		return 0, err
	}
	return n, err
}

// checked is the data file. The caller holds the file's lock.
func (f *File) checked() io.ReaderAt { return checkedData{f.data, &f.sums, f.Released} }

var errDamagedData = fmt.Errorf("its file has other bytes than were saved; check the disk: %w", syscall.EIO)

// digest stands for the [checksums] of a saved draft in the journal. It is their checksum, so a state does not grow with its file.
type digest struct {
	Of  extent.Spans // cut at the ends of pieces, these are the runs
	Sum uint32
}

func (d *digest) add(crc uint32) {
	d.Sum = client.Checksum(d.Sum, binary.BigEndian.AppendUint32(nil, crc))
}

// digest covers the runs that lie within some ranges.
func (c *checksums) digest(within extent.Spans) (d digest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, start := range slices.Sorted(maps.Keys(c.pieces)) {
		sum := c.pieces[start]
		if from, to := start+int64(sum.from), start+int64(sum.to); within.Within(from, to).Bytes() == to-from {
			d.Of = d.Of.Add(from, to)
			d.add(sum.crc)
		}
	}
	return d
}

// verify compares a data file with the digest, unless some of its bytes have been cut off or published, and are not among those left.
func (d digest) verify(data io.ReaderAt, left extent.Spans) error {
	if d.Of.Common(left).Bytes() < d.Of.Bytes() {
		return nil
	}
	var found digest
	buf := make([]byte, min(d.Of.Bytes(), client.ChecksumPiece))
	for _, s := range d.Of {
		for at := s.From; at < s.To; {
			run := buf[:min(s.To-at, client.ChecksumPiece-at%client.ChecksumPiece)]
			if _, err := data.ReadAt(run, at); err != nil {
				return err
			}
			found.add(client.Checksum(0, run))
			at += int64(len(run))
		}
	}
	if found.Sum != d.Sum {
		return errDamagedData
	}
	return nil
}

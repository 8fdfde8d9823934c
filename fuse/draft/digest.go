package draft

import (
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"slices"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/extent"
)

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

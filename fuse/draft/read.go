package draft

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/crc"
	"goosefs/internal/extent"
)

// ReadAt reads into p from off, like [io.ReaderAt]: with what was written, whether it is published or not.
func (f *File) ReadAt(ctx context.Context, p []byte, off int64) (n int, err error) {
	for try := 0; ; try++ {
		var version int64
		if n, version, err = f.read(ctx, p, off); err == errReleased && try == 0 && f.Share(ctx, "") == nil {
			continue
		}
		if !errors.Is(err, syscall.ESTALE) || !f.reload(ctx, version, try) {
			return n, err
		}
	}
}

// read is ReadAt that fails if the version is gone. It says which one that is.
func (f *localFile) read(ctx context.Context, p []byte, off int64) (n int, version int64, err error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	n = int(max(0, min(int64(len(p)), f.size()-off)))
	err = f.readOver(p[:n], off, func(p []byte, off int64) error { return f.readFrom(ctx, f.base, f.info.Length, p, off) })
	switch {
	case err != nil:
		n = 0
	case n < len(p):
		err = io.EOF
	}
	return n, f.info.ID, err
}

// readOver reads the written bytes of a range, and has below read the others.
func (f *localFile) readOver(p []byte, off int64, below func(p []byte, off int64) error) (err error) {
	end := off + int64(len(p))
	for at := off; at < end && err == nil; {
		to, here := f.Written.Next(at, end)
		if part := p[at-off : to-off]; here {
			_, err = f.checked().ReadAt(part, at)
		} else {
			err = below(part, at)
		}
		at = to
	}
	if err != nil || len(f.Unchanged.around(off, end)) == 0 {
		return err
	}
	version := make([]byte, len(p))
	if err = below(version, off); err == nil {
		f.Unchanged.restore(p, version, off)
	}
	return err
}

// readFrom reads what the changes leave of a version that is so long, and zeros behind that.
func (c *changes) readFrom(ctx context.Context, version func() *client.File, length int64, p []byte, off int64) (err error) {
	n := max(0, min(int64(len(p)), c.kept(length)-off))
	if clear(p[n:]); n > 0 {
		_, err = version().ReadAt(ctx, p[:n], off)
	}
	return err
}

// readKept is readFrom of the published version. If that is gone it reads the latest one, without waiting for a turn to use it.
func (f *localFile) readKept(ctx context.Context, p []byte, off int64) error {
	err := f.readFrom(ctx, f.base, f.info.Length, p, off)
	for try := 0; errors.Is(err, syscall.ESTALE) && try < reloads; try++ {
		info, unknown := f.files.fs.Find(ctx, f.info.FileNumber())
		if unknown != nil {
			return unknown
		}
		latest := f.files.fs.OpenChecked(info)
		err = f.readFrom(ctx, func() *client.File { return latest }, info.Length, p, off)
		latest.Close()
	}
	return err
}

// reader is the file as an [io.ReaderAt], for a caller that has its turn and not its lock.
type reader struct {
	ctx  context.Context
	file *localFile
}

// ReadAt implements [io.ReaderAt].
func (r reader) ReadAt(p []byte, off int64) (int, error) {
	n, _, err := r.file.read(r.ctx, p, off)
	return n, err
}

// Appended bytes get their place when they are published, behind those of other hosts. A program that follows the file, such as tail -f,
// must not read them earlier: it would get some lines twice, and miss others.

// ReadPlaced is [File.ReadAt] for a program that only reads. Appended bytes that it would get are published first.
func (f *File) ReadPlaced(ctx context.Context, p []byte, off int64) (int, error) {
	if length := f.Info().Length; !f.WorthPlacing(off + int64(len(p))) {
		n, err := f.ReadAt(ctx, p[:max(0, min(int64(len(p)), length-off))], off) // without what is appended meanwhile
		if err == nil && n < len(p) {
			err = io.EOF
		}
		return n, err
	}
	f.mu.Lock()
	f.followers++
	_ = f.publish(ctx, "", placing) // the writer hears of that when it syncs or closes
	f.mu.Unlock()
	defer func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.followers--
		f.changed.Broadcast()
	}()
	return f.ReadAt(ctx, p, off)
}

// WorthPlacing says whether a [File.ReadPlaced] that ends at an offset waits for a publication.
func (f *File) WorthPlacing(end int64) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	unplaced := f.Behind || f.Tail != nil && end > *f.Tail
	return unplaced && f.isLog()
}

// checksums are of the bytes in a data file, as programs gave them. Workers adopt them, so a fault of this host's disk does not get valid
// checksums there. Each chunk of the file has one, of a run of bytes in it that were written in order. Its lock is taken last.
type checksums struct {
	mu     sync.Mutex
	chunks map[int64]checksum // by offset
}

type checksum struct {
	crc      uint32
	from, to int32 // within the chunk
}

// add notes bytes that were written.
func (c *checksums) add(p []byte, off int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.chunks == nil {
		c.chunks = make(map[int64]checksum)
	}
	for len(p) > 0 {
		within := off % crc.Chunk
		part, start := p[:min(int64(len(p)), crc.Chunk-within)], off-within
		switch sum := c.chunks[start]; {
		case sum.to > 0 && within == int64(sum.to):
			c.chunks[start] = checksum{crc.Update(sum.crc, part), sum.from, sum.to + int32(len(part))}
		case sum.to == 0 || within < int64(sum.to):
			c.chunks[start] = checksum{crc.Update(0, part), int32(within), int32(within) + int32(len(part))}
		}
		p, off = p[len(part):], off+int64(len(part))
	}
}

// cut forgets the checksums that cover any byte from an offset on.
func (c *checksums) cut(off int64) { c.forget(off, noEnd) }

// forget forgets the checksums that cover any byte of a range.
func (c *checksums) forget(from, to int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.chunks, func(start int64, sum checksum) bool { return start+int64(sum.from) < to && from < start+int64(sum.to) })
}

// of lists the checksums of the chunks that a range is cut into. 0 stands for one that is not known.
func (c *checksums) of(off, n int64) (crcs []uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for end := off + n; off < end; {
		length := min(end-off, crc.Chunk-off%crc.Chunk)
		sum := c.chunks[off]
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
	for start := off / crc.Chunk * crc.Chunk; start < end; start += crc.Chunk {
		c.mu.Lock()
		sum := c.chunks[start]
		c.mu.Unlock()
		if from, to := start+int64(sum.from), start+int64(sum.to); off <= from && to <= end && crc.Update(0, p[from-off:to-off]) != sum.crc {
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
func (f *localFile) checked() io.ReaderAt { return checkedData{f.data, &f.sums, f.Released} }

var errDamagedData = fmt.Errorf("its file has other bytes than were saved; check the disk: %w", syscall.EIO)

// digest stands for the [checksums] of a saved draft in the journal. It is their checksum, so a state does not grow with its file.
type digest struct {
	Of    extent.Spans // cut at the ends of chunks, these are the runs
	Sum   uint32
	Chunk int64 `json:",omitempty"` // bytes of one; 0: 1 MiB, as release 0.7 has saved them
}

func (d *digest) add(sum uint32) {
	d.Sum = crc.Update(d.Sum, binary.BigEndian.AppendUint32(nil, sum))
}

// digest covers the runs that lie within some ranges.
func (c *checksums) digest(within extent.Spans) (d digest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, start := range slices.Sorted(maps.Keys(c.chunks)) {
		sum := c.chunks[start]
		if from, to := start+int64(sum.from), start+int64(sum.to); within.Within(from, to).Bytes() == to-from {
			d.Of, d.Chunk = d.Of.Add(from, to), crc.Chunk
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
	chunk := cmp.Or(d.Chunk, 1<<20)
	buf := make([]byte, min(d.Of.Bytes(), chunk))
	for _, s := range d.Of {
		for at := s.From; at < s.To; {
			run := buf[:min(s.To-at, chunk-at%chunk)]
			if _, err := data.ReadAt(run, at); err != nil {
				return err
			}
			found.add(crc.Update(0, run))
			at += int64(len(run))
		}
	}
	if found.Sum != d.Sum {
		return errDamagedData
	}
	return nil
}

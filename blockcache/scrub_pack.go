package blockcache

import (
	"cmp"
	"errors"
	"iter"
	"os"
	"slices"
	"syscall"

	"goosefs/blockcache/pack"
)

const (
	scrubRun   = 2 << 20 // bytes of a pack that are read at once; any record fits
	scrubFiles = 1 << 20 // that are put in order at once, about
)

// packedFile is a file that was in a pack a moment ago.
type packedFile struct {
	id, length int64
	at         pack.Extent
}

// packedFiles yields the files that begin in a part of the pack, in any order.
func (d *dir) packedFiles(from, to int64) iter.Seq[packedFile] {
	return selectRows(d, func(r *row) (packedFile, bool) {
		at := r.extent()
		return packedFile{r.file, r.length(), at}, from <= at.At && at.At < to && d.mu.rows.inPack(r)
	})
}

// scrubPack checks a pack from its start to its end, many neighbors with one read. It is false if pace was.
func (c *Cache) scrubPack(d *dir, pace func(bytes int64) bool) bool {
	if d.avoided() {
		return true
	}
	var size, step int64
	d.packer.mu.Lock()
	p := d.packer.mu.current
	if p != nil {
		size, step = p.size, p.size/int64(1+p.records/scrubFiles)
	}
	d.packer.mu.Unlock()
	buf := alignedBuffer(scrubRun)
	for from := int64(0); from < size; from += step {
		files := slices.SortedFunc(d.packedFiles(from, from+step), func(a, b packedFile) int { return cmp.Compare(a.at.At, b.at.At) })
		for len(files) > 0 && !d.avoided() && !d.isFailed() {
			start, n := files[0].at.At, 1
			for n < len(files) && files[n].at.End()-start <= scrubRun {
				n++
			}
			run := buf[:files[n-1].at.End()-start]
			got, _ := c.readPack(d, run, start) // what is missing is read again by itself
			for _, f := range files[:n] {
				c.counts.scrubbed.Add(f.length)
				if !p.header.Intact(run[min(f.at.At-start, int64(got)):got], f.at.At, f.id, f.length) {
					c.scrubSuspect(f.id)
				}
			}
			if files = files[n:]; !pace(d.scrubCost(int64(len(run)))) {
				return false
			}
		}
	}
	return true
}

// scrubSuspect checks a packed file while it is pinned: it may just have been evicted or moved.
func (c *Cache) scrubSuspect(id int64) {
	e := c.hold(id)
	if e == nil {
		return
	}
	defer c.release(e)
	s, ok := e.pin(0, 1, nil)
	if !ok {
		return
	}
	defer c.unpin(s.body, s.block)
	p := s.body.packed
	if p == nil {
		return
	}
	buf := alignedBuffer(int(p.at.Size))
	got, err := c.readPack(s.body.dir, buf, p.at.At)
	if p.pack.header.Intact(buf[:got], p.at.At, id, e.info.Length) {
		s.body.dir.readErrors.Store(0)
		return
	}
	if err == nil || errors.Is(err, syscall.EIO) {
		c.counts.rotten.Add(1)
		c.log.Error("the scrubber found a damaged chunk", "path", s.body.dataPath(), "offset", p.at.At, "persisted", true)
	}
	c.packedFailed(s.body, cmp.Or(err, errDamaged))
}

// readPack reads whole pages of a pack past the page cache, where the file system can do so.
func (c *Cache) readPack(d *dir, p []byte, off int64) (n int, err error) {
	for _, flag := range []int{os.O_RDONLY | syscall.O_DIRECT, os.O_RDONLY} {
		var f diskFile
		if f, err = c.open(d.packPath(), flag); err == nil {
			n, err = f.ReadAt(p, off)
			_ = f.Close()
		}
		if n > 0 || !errors.Is(err, syscall.EINVAL) {
			break
		}
	}
	return n, err
}

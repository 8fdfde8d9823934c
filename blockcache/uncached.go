package blockcache

import (
	"sync/atomic"
	"time"

	"goosefs/blockcache/pack"
	"goosefs/internal/host/pagecache"
)

// The page cache is for what is read again and again. Otherwise each epoch over a large dataset would displace all that is hot, and a mount
// on this host would hold each byte twice. So the first two passes over a packed file or a block of a large one bring nothing into it, unless
// the disk is too slow to stand in for memory. Fills do go through it: their readers would otherwise wait for the disk to write the bytes and read them back.

const (
	uncachedFrom = 16 << 20  // bytes of a file
	uncachedRead = 256 << 10 // a shorter read gains from the kernel's read-ahead
	coldPasses   = 2

	leastRate = 100 << 20 // bytes a second, of one read
	slowReads = 8         // in a row
	slowFor   = 10 * time.Minute
)

// readQueue counts the bytes that are being read from a disk. A read waits for the others, so many readers would make any disk seem slow.
type readQueue struct{ bytes atomic.Int64 }

// queueSpeedup is how many times leastRate a disk has to reach with a long queue. No hard disk does.
const queueSpeedup = 3

// weight returns how many bytes the duration of a queued read of n bytes stands for.
func (q *readQueue) weight(n int) int { return max(n, int(q.bytes.Load()/queueSpeedup)) }

// readPace notes whether a disk is slow. The zero value takes it for fast.
type readPace struct {
	slow  atomic.Int32 // reads in a row
	until atomic.Pointer[time.Time]
}

func (p *readPace) fast() bool {
	until := p.until.Load()
	return until == nil || time.Now().After(*until)
}

func (p *readPace) note(bytes int, took time.Duration) {
	switch {
	case took <= time.Duration(bytes)*time.Second/leastRate:
		p.slow.Store(0)
	case p.slow.Add(1) >= slowReads:
		p.until.Store(new(time.Now().Add(slowFor)))
	}
}

// uncached is the ability of a diskFile to leave its bytes out of the page cache.
type uncached interface {
	readUncached(p []byte, off int64) (int, error)
}

func (f osFile) readUncached(p []byte, off int64) (int, error) {
	r := pagecache.NewReader(f.File, pagecache.Bypass)
	defer r.Close()
	return r.ReadAt(p, off)
}

// packReader returns the reader for a pinned block in a pack. Only the adaptive policy counts its passes.
func (k *block) packReader() *pack.Reader {
	d, p := k.body.dir, k.body.packed.pack
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.adaptive == nil || k.standing.earlier > 0 || d.seeks.Slow() {
		return p.reader
	}
	return p.cold
}

// readData reads from the data file of a pinned block.
func (k *block) readData(data diskFile, p []byte, off int64) (int, error) {
	info, pace := k.body.entry.info, &k.body.dir.pace
	file, able := data.(uncached)
	if !able || info.Length < uncachedFrom || len(p) < uncachedRead || !pace.fast() {
		return data.ReadAt(p, off)
	}
	if k.streamed.Add(int64(len(p))) > coldPasses*min(info.BlockSize, info.Length-k.index*info.BlockSize) {
		return data.ReadAt(p, off)
	}
	began, weight := time.Now(), k.body.dir.queue.weight(len(p))
	n, err := file.readUncached(p, off)
	pace.note(weight, time.Since(began))
	return n, err
}

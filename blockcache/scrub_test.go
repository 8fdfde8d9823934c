package blockcache

import (
	"io/fs"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/test/wait"
)

// platter is a disk whose bytes differ from those in the page cache: reads past the page cache meet its fault.
type platter struct {
	at         atomic.Int64 // offset of the fault in every data file; below 0: none. A write heals it
	unreadable bool         // a bad sector instead of a flipped bit
	noDirect   bool         // the file system refuses O_DIRECT
}

type platterFile struct {
	diskFile
	*platter
	direct bool
}

func newPlatter() *platter {
	p := &platter{}
	p.at.Store(-1)
	return p
}

func (p *platter) open(path string, flag int) (diskFile, error) {
	direct := flag&syscall.O_DIRECT != 0
	if direct && p.noDirect {
		return nil, &fs.PathError{Op: "open", Path: path, Err: syscall.EINVAL}
	}
	f, err := openOS(path, flag&^syscall.O_DIRECT)
	return platterFile{f, p, direct}, err
}

func (f platterFile) meets(p []byte, off int64) bool {
	at := f.at.Load()
	return off <= at && at < off+int64(len(p))
}

func (f platterFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.diskFile.ReadAt(p, off)
	switch {
	case !f.direct || !f.meets(p[:n], off):
	case f.unreadable:
		return 0, syscall.EIO
	default:
		p[f.at.Load()-off] ^= 1
	}
	return n, err
}

func (f platterFile) WriteAt(p []byte, off int64) (int, error) {
	if f.meets(p, off) {
		f.at.Store(-1)
	}
	return f.diskFile.WriteAt(p, off)
}

func scrubOnce(c *Cache) { c.scrubber.scrubAll(func(int64) bool { return true }) }

// rot changes a byte of a cached file behind the cache's back.
func rot(t *testing.T, c *Cache, id, off int64) {
	t.Helper()
	f, err := openOS(c.dirs[0].dataPath(id), syscall.O_RDWR)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte{^original(FileInfo{ID: id}, off, 1)[0]}, off); err != nil {
		t.Fatal(err)
	}
}

func TestScrubbingSoundFilesChangesNothing(t *testing.T) {
	c := mustOpen(t, one(t.TempDir(), 32*mib))
	put(t, mustAcquire(t, c, FileInfo{ID: 1, Length: 100, BlockSize: mib}), 0, 100)
	holes := mustAcquire(t, c, FileInfo{ID: 2, Length: 5*mib + 4097, BlockSize: 2 * mib})
	put(t, holes, ChunkSize, mib+ChunkSize)
	put(t, holes, 3*mib, 3*mib)
	write(t, c, 3, 2*mib+1, true)
	touches := c.touches.Load()
	var paced int64
	c.scrubber.scrubAll(func(n int64) bool { paced += n; return true })
	want := c.CachedBytes(1) + c.CachedBytes(2) + c.CachedBytes(3)
	if s := c.Stats(); s.Scrubbed != want || paced != want || s.Rotten+s.Damaged+s.Hits != 0 || s.ScrubPasses != 1 || c.touches.Load() != touches {
		t.Errorf("of %d bytes %d were paced: %+v", want, paced, s)
	}
}

func TestScrubberFindsWhatThePageCacheHides(t *testing.T) {
	for _, unreadable := range []bool{false, true} {
		disk := newPlatter()
		disk.unreadable = unreadable
		o := one(t.TempDir(), 32*mib)
		o.open = disk.open
		c := mustOpen(t, o)
		f := mustAcquire(t, c, FileInfo{ID: 1, Length: 3 * mib, BlockSize: 2 * mib})
		put(t, f, 0, 3*mib)
		shared, err := c.OpenShared(1)
		if err != nil {
			t.Fatal(err)
		}
		defer shared.Close()
		disk.at.Store(mib + 3*ChunkSize + 7)
		scrubOnce(c)
		if _, err := c.OpenShared(1); err != ErrPartial || c.CachedBytes(1) != 3*mib-ChunkSize || c.Stats().Rotten != 1 {
			t.Errorf("unreadable %v: %v, %d bytes are left, %+v", unreadable, err, c.CachedBytes(1), c.Stats())
		}
		c.Drop(1)

		write(t, c, 2, 3*mib, true)
		disk.at.Store(2*mib + 1)
		scrubOnce(c)
		if wholeFile(t, c, 2, 3*mib); disk.at.Load() >= 0 || c.Stats().Rotten != 2 {
			t.Errorf("unreadable %v: the only copy was not written again from memory", unreadable)
		}
	}
}

func TestScrubberReportsADamagedOnlyCopy(t *testing.T) {
	for _, noDirect := range []bool{false, true} {
		o := one(t.TempDir(), 32*mib)
		o.ScrubRate, o.ScrubInterval = 1<<40, time.Millisecond
		if noDirect {
			disk := newPlatter()
			disk.noDirect = true
			o.open = disk.open
		}
		c := mustOpen(t, o)
		write(t, c, 1, mib+10, true)
		_, since, _ := c.Changes(0)
		rot(t, c, 1, mib+9)
		wait.Until(t, "the damage is reported", func() bool {
			changes, _, _ := c.Changes(since)
			return len(changes) == 1 && changes[0].Bytes == mib
		})
		if !c.Kept(1) {
			t.Error("the rest is not kept")
		}
	}
}

func TestScrubberTellsADeadDiskFromRot(t *testing.T) {
	var disk faults
	o := one(t.TempDir(), 32*mib)
	o.open = disk.open
	c := mustOpen(t, o)
	write(t, c, 1, mib, true)
	disk.on("open", "", syscall.EMFILE)
	scrubOnce(c)
	wholeFile(t, c, 1, mib)
	disk.on("read", "", syscall.EIO)
	scrubOnce(c)
	if !c.dirs[0].isFailed() {
		t.Error("the directory is in service")
	}
}

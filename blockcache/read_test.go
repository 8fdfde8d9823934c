package blockcache

import (
	"errors"
	"os"
	"testing"
	"time"

	"goosefs/internal/host/pagecache"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// Busy processors can make any disk seem slow. What is in memory is then still sent without a copy, and the disk still gets large reads.
func TestResidentOnASlowDisk(t *testing.T) {
	const inMemory, length = 8 * mib, 16 * mib
	f := mustAcquire(t, mustOpen(t, one(t.TempDir(), 64*mib)), FileInfo{ID: 1, Length: length, BlockSize: 4 * mib})
	put(t, f, 0, length)
	body := f.entry.body()
	data, err := os.Open(body.dataPath())
	if err != nil {
		t.Fatal(err)
	}
	defer data.Close()
	if err := errors.Join(data.Sync(), unix.Fadvise(int(data.Fd()), 0, 0, unix.FADV_DONTNEED), unix.Fadvise(int(data.Fd()), 0, 0, unix.FADV_RANDOM)); err != nil {
		t.Fatal(err)
	}
	for !body.dir.seeks.Slow() {
		time.Sleep(5 * time.Millisecond) // slow reads that end together count once
		body.dir.seeks.Took(0, time.Second)
	}
	for off := int64(0); off < inMemory; off += mib {
		p := make([]byte, mib)
		if _, err := data.ReadAt(p, off); err != nil { // into the page cache
			t.Fatal(err)
		}
		file, sums := f.Resident(off, mib)
		if file == nil || len(sums) != mib/ChunkSize || sums[0] != checksum(p[:ChunkSize]) {
			t.Fatalf("at %d: %v with the checksums %x", off, file, sums)
		}
		file.Close()
	}
	pages := pagecache.NewReader(data, pagecache.Bypass)
	wait.Until(t, "the next bytes to be read ahead", func() bool { return !pages.Lacks(inMemory, mib) })
}

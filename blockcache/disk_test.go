package blockcache

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// notingFile notes which way each call has taken.
type notingFile struct {
	diskFile
	ways  []string
	takes time.Duration
}

func (f *notingFile) note(way string, p []byte) (int, error) {
	time.Sleep(f.takes)
	f.ways = append(f.ways, way)
	return len(p), nil
}

func (f *notingFile) ReadAt(p []byte, _ int64) (int, error)       { return f.note("cached", p) }
func (f *notingFile) readUncached(p []byte, _ int64) (int, error) { return f.note("uncached", p) }

const testBlock = 2 * uncachedRead

func blockOfLength(length int64) *block {
	return &block{body: &body{dir: &dir{}, entry: &entry{info: FileInfo{ID: 1, Length: length, BlockSize: testBlock}}}}
}

func TestOnlyHotBlocksOfLargeFilesFillThePageCache(t *testing.T) {
	for length, want := range map[int64][]string{
		uncachedFrom - 1: {"cached", "cached", "cached", "cached"},
		uncachedFrom:     {"cached", "uncached", "uncached", "cached"},
	} {
		k, f, p := blockOfLength(length), &notingFile{}, make([]byte, testBlock)
		k.readData(f, p[:ChunkSize], 0)
		for range coldPasses + 1 {
			k.readData(f, p, 0)
		}
		if !slices.Equal(f.ways, want) {
			t.Errorf("a file of %d bytes: %v, want %v", length, f.ways, want)
		}
	}
}

func TestOnlyHotPackedFilesFillThePageCache(t *testing.T) {
	c := mustOpen(t, packing(t.TempDir(), 16*mib))
	info := little(6)
	f := mustAcquire(t, c, info)
	put(t, f, 0, mib)
	b := f.entry.body()
	for pass := 1; pass <= coldPasses+1; pass++ {
		if check(t, f, 0, info.Length) != info.Length {
			t.Fatal("a miss")
		}
		if cold := b.blocks.Get(0).packReader() != b.packed.pack.reader; cold != (pass <= coldPasses) {
			t.Errorf("pass %d: bypasses the page cache: %v", pass, cold)
		}
	}
}

func TestSlowDisksKeepThePageCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, f, p := blockOfLength(uncachedFrom), &notingFile{takes: 10 * time.Millisecond}, make([]byte, testBlock)
		for range slowReads + 1 {
			k.streamed.Store(0)
			k.readData(f, p, 0)
		}
		time.Sleep(slowFor)
		k.readData(f, p, 0)
		if got, want := f.ways[slowReads-1:], []string{"uncached", "cached", "uncached"}; !slices.Equal(got, want) {
			t.Errorf("%v, want %v", got, want)
		}
	})
}

// With many readers each read takes long, also on a fast disk.
func TestQueueDoesNotMakeADiskSlow(t *testing.T) { synctest.Test(t, testQueueDoesNotMakeADiskSlow) }

func testQueueDoesNotMakeADiskSlow(t *testing.T) {
	const size = 1 << 20
	for _, readers := range []int{1, 8, 96} {
		for each, slow := range map[time.Duration]bool{2 * time.Millisecond: false, 15 * time.Millisecond: true} {
			var d dir
			d.queue.bytes.Store(int64(readers) * size)
			for range 2 * slowReads {
				time.Sleep(each)
				d.pace.note(d.queue.weight(size), time.Duration(readers)*each)
				d.seeks.Took(d.queue.weight(size), time.Duration(readers)*each)
			}
			if d.pace.fast() == slow || d.seeks.Slow() != slow {
				t.Errorf("%d readers, %v for a MiB: fast %v, bound by seeks %v", readers, each, d.pace.fast(), d.seeks.Slow())
			}
		}
	}
}

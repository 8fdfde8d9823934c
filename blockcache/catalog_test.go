package blockcache

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"goosefs/test/wait"
)

func tiny(id int64) FileInfo { return FileInfo{ID: id, Length: 1 + id%3000, BlockSize: mib} }

// fetch reads a file as a worker does, and reports whether it was cached. It keeps no handle.
func fetch(t testing.TB, c *Cache, info FileInfo) (hit bool) {
	f, err := c.Acquire(info)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Release()
	if hit = check(t, f, 0, info.Length) == info.Length; !hit {
		put(t, f, 0, info.Length)
		c.Served(info.ID, 0, info.Length)
	}
	return hit
}

func fetchTiny(t testing.TB, c *Cache, ids []int64) (hits int) {
	for _, id := range ids {
		if fetch(t, c, tiny(id)) {
			hits++
		}
	}
	return hits
}

func listed(c *Cache) (ids []int64) {
	for b := range c.Blocks() {
		ids = append(ids, b.FileID)
	}
	slices.Sort(ids)
	return ids
}

// counting has the options count an operation on the paths that contain a text.
func counting(o *Options, op, text string) *atomic.Int64 {
	var n atomic.Int64
	disk := &faults{}
	disk.set(func(is, path string) error {
		if is == op && strings.Contains(path, text) {
			n.Add(1)
		}
		return nil
	})
	o.open = disk.open
	return &n
}

// kill ends a cache without a checkpoint.
func kill(c *Cache) {
	for _, d := range c.dirs {
		c.watcher.setStall(d, Slow, "killed")
	}
	c.Close()
}

func TestAStartReadsTheCatalogAndNotTheFiles(t *testing.T) {
	for name, end := range map[string]func(*Cache){"closed": func(c *Cache) { c.Close() }, "killed": kill} {
		path := t.TempDir()
		o := packing(path, 64*mib)
		c := mustOpen(t, o)
		fetchTiny(t, c, numbers(1, 500))
		c.Close()
		c = mustOpen(t, o)
		for _, id := range numbers(1, 100) {
			c.Drop(id)
		}
		fetchTiny(t, c, numbers(501, 200))
		end(c)
		reads := counting(&o, "read", ".pack")
		c = mustOpen(t, o)
		if n, got := reads.Load(), listed(c); n > 10 || !slices.Equal(got, numbers(101, 600)) || fetchTiny(t, c, got) != 600 || len(c.table.entries()) != 0 {
			t.Errorf("%s: %d reads of the pack, %d files, %d entries", name, n, len(got), len(c.table.entries()))
		}
		balanced(t, c, path)
	}
}

// A catalog may be cut, lose pages or have a bit flipped. At worst that costs the files that have taken the places of others.
func TestADamagedCatalog(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for round := range 24 {
		path := t.TempDir()
		o := packing(path, 16*mib)
		c := mustOpen(t, o)
		fetchTiny(t, c, numbers(1, 30))
		c.Close()
		c = mustOpen(t, o)
		for _, id := range numbers(1, 5) {
			c.Drop(id)
		}
		fetchTiny(t, c, numbers(31, 15))
		kill(c)
		file := filepath.Join(path, catalogName)
		b, _ := os.ReadFile(file)
		switch at := r.IntN(len(b)); round % 3 {
		case 0:
			b = b[:at]
		case 1:
			b[at] ^= 1 << r.IntN(8)
		default:
			clear(b[at:min(len(b), at+100)])
		}
		if err := os.WriteFile(file, b, 0o600); err != nil {
			t.Fatal(err)
		}
		c = mustOpen(t, o)
		if dropped, others := fetchTiny(t, c, numbers(1, 5)), fetchTiny(t, c, append(numbers(6, 25), numbers(36, 10)...)); dropped != 0 || others != 35 {
			t.Errorf("round %d: %d dropped files and %d others are cached", round, dropped, others)
		}
		fetchTiny(t, c, numbers(1, 45))
		kill(c)
		if c = mustOpen(t, o); fetchTiny(t, c, numbers(1, 45)) != 45 {
			t.Errorf("round %d: not healed", round)
		}
		balanced(t, c, path)
	}
}

func TestTheCatalogIsRebuiltWhileTheCacheServes(t *testing.T) {
	const files = 3 * recoveryAtOpen
	path := t.TempDir()
	o := packing(path, 64*mib)
	c := mustOpen(t, o)
	fetchTiny(t, c, numbers(1, files))
	c.Close()
	os.Remove(filepath.Join(path, catalogName))
	var disk faults
	var reads atomic.Int64
	disk.set(func(op, path string) error {
		if op == "read" && strings.Contains(path, ".pack") && reads.Add(1) > recoveryAtOpen+10 {
			return syscall.ENOMEM // which holds up the recovery
		}
		return nil
	})
	o.open = disk.open
	c = mustOpen(t, o)
	_, since, _ := c.Changes(0)
	if n := len(listed(c)); n == files || used(c) < walked(path) {
		t.Errorf("%d files at once, and %d bytes counted of %d", n, used(c), walked(path))
	}
	fetchTiny(t, c, numbers(files-9, 20)) // ten of them are in the pack already
	disk.set(nil)
	wait.Until(t, "all files are found", func() bool { return len(listed(c)) == files+10 })
	if changes, _, _ := c.Changes(since); len(changes) < recoveryAtOpen || fetchTiny(t, c, numbers(1, files+10)) != files+10 {
		t.Errorf("%d changes, %+v", len(changes), c.Stats())
	}
	c.Close()
	balanced(t, mustOpen(t, o), path)
}

func TestFaultsOfTheCatalogLoseNoFile(t *testing.T) {
	for _, op := range []string{"open", "read", "write", "truncate"} {
		var disk faults
		path := t.TempDir()
		o := packing(path, 16*mib)
		o.open = disk.open
		c := mustOpen(t, o)
		fetchTiny(t, c, numbers(1, 10))
		disk.on(op, "/"+catalogName, syscall.EIO)
		fetchTiny(t, c, numbers(11, 10))
		c.Close()
		if c = mustOpen(t, o); fetchTiny(t, c, numbers(1, 20)) != 20 || exists(filepath.Join(path, catalogName+tempSuffix)) {
			t.Errorf("%s: it has %v", op, listed(c))
		}
		balanced(t, c, path)
	}
}

func TestCheckpointsBesideChanges(t *testing.T) {
	path := t.TempDir()
	o := packing(path, 64*mib)
	c := mustOpen(t, o)
	c.stop() // the checkpoints are the test's
	c.background.Wait()
	fetchTiny(t, c, numbers(1, 1500))
	var users sync.WaitGroup
	for seed := range uint64(4) {
		users.Go(func() {
			r := rand.New(rand.NewPCG(seed, 1))
			for range 300 {
				c.Drop(1 + r.Int64N(1500))
				fetch(t, c, tiny(1+r.Int64N(2000)))
			}
		})
	}
	for range 10 {
		c.catalogs.checkpoint(c.dirs[0])
	}
	users.Wait()
	want := listed(c)
	kill(c)
	c = mustOpen(t, o)
	wait.Until(t, "the same files are cached", func() bool { return slices.Equal(listed(c), want) })
	if hits := fetchTiny(t, c, want); hits != len(want) {
		t.Errorf("%d hits of %d", hits, len(want))
	}
}

// Each epoch over twice the cache has a process of its own.
func TestThePolicyOutlivesRestarts(t *testing.T) {
	for _, packs := range []bool{true, false} {
		o := one(t.TempDir(), 16*mib)
		o.Pack = packs
		hits := 0
		for range 4 {
			c := mustOpen(t, o)
			hits = 0
			for _, id := range numbers(1, 100) {
				if fetch(t, c, FileInfo{ID: id, Length: 256 * kib, BlockSize: mib}) {
					hits++
				}
				c.evictor.round(t.Context())
			}
			c.Close()
		}
		if hits < 40 {
			t.Errorf("packs %t: %d hits, with room for 48", packs, hits)
		}
	}
}

func TestIndexesOfManyPairsAreReadWhenNeeded(t *testing.T) {
	const files = fewPairs + 6
	pair := func(id int64) FileInfo { return FileInfo{ID: id, Length: ChunkSize + 1, BlockSize: ChunkSize} }
	path := t.TempDir()
	o, d := one(path, 64*mib), &dir{path: path}
	c := mustOpen(t, o)
	for _, id := range numbers(1, files) {
		fetch(t, c, pair(id))
	}
	c.Close()
	c = mustOpen(t, o)
	c.DropBlock(1, 0)
	kill(c)
	// What the catalog does not know, as after a power cut:
	flip(t, d.indexPath(2), 8*slotOffset(1))
	flip(t, d.indexPath(3), 0)
	os.Remove(d.dataPath(4))
	index, _ := os.ReadFile(d.indexPath(5))
	copy(index, header{c.storeID, pair(5), true}.encode())
	os.WriteFile(d.indexPath(5), index, 0o600)

	opens := counting(&o, "open", ".idx")
	c = mustOpen(t, o)
	if opens.Load() != 2 || c.CachedBytes(1) != 1 || c.Has(4) || c.CachedBytes(6) != ChunkSize+1 || used(c) < walked(path) {
		t.Errorf("%d indexes were opened; it has %v", opens.Load(), listed(c))
	}
	if c.DropBlock(5, 0) != 0 || !c.Kept(5) {
		t.Error("an only copy is evicted")
	}
	for _, id := range numbers(1, files) {
		if fetch(t, c, pair(id)) != (id > 4) || !fetch(t, c, pair(id)) {
			t.Errorf("file %d", id)
		}
	}
	audit(t, c)
}

func TestDormantFilesKeepTheirState(t *testing.T) {
	c := mustOpen(t, packing(t.TempDir(), mib))
	c.SetShares([]Share{{Name: "a", Min: 0.1, Max: 1}})
	fetchTiny(t, c, []int64{1, 2, 3, 3, 4})
	c.Pin(1, true)
	c.Assign(2, "a")
	if got := c.Unassigned(false); !slices.Equal(got, []int64{1, 3, 4}) || len(c.table.entries()) != 0 {
		t.Errorf("unassigned are %v; %d entries", got, len(c.table.entries()))
	}
	for _, id := range numbers(10, 500) {
		fetch(t, c, tiny(id))
		c.evictor.round(t.Context())
	}
	if fetchTiny(t, c, numbers(1, 3)) != 3 || c.Has(4) || c.Shares()[0].Used != pageSize {
		t.Errorf("after a scan it has %v; %+v", listed(c), c.Shares())
	}
	c.watcher.setStall(c.dirs[0], Hung, "test")
	c.Drop(3)
	c.watcher.setStall(c.dirs[0], NoStall, "")
	wait.Until(t, "the postponed drop is done", func() bool { return !c.Has(3) })
	audit(t, c)
}

// A crash during a move leaves a file in two packs.
func TestAFileInTwoPacks(t *testing.T) {
	path, _ := packedDir(t, 6)
	o := packing(path, 16*mib)
	o.Tiers[0].Dirs = append(o.Tiers[0].Dirs, Dir{copyDir(t, path), 16 * mib})
	c := mustOpen(t, o)
	c.Drop(1)
	for _, v := range c.dirs[1].cold(maxLength) {
		c.evictor.evict(v)
	}
	if got := listed(c); !slices.Equal(got, numbers(2, 5)) || len(readable(t, c, 6)) != 5 {
		t.Errorf("it has %v", got)
	}
	audit(t, c)
}

func TestMemoryBoundsTheNumberOfFiles(t *testing.T) {
	o := packing(t.TempDir(), 1<<30)
	o.IndexMemory = 300 * packedMemory
	c := mustOpen(t, o)
	for some := range slices.Chunk(numbers(1, 1000), 50) {
		fetchTiny(t, c, some)
		c.checkDirs()
	}
	if n := len(listed(c)); n > 300 || n < 150 || !c.Has(1000) {
		t.Errorf("%d files", n)
	}
}

func TestManyFilesAreEvictedDownToLow(t *testing.T) {
	const quota = 4 * evictBatch * mib
	p := newPaper(LRU, quota)
	p.cache.evictor.evicts = false
	p.run(numbers(0, 4*evictBatch))
	d := p.cache.dirs[0]
	for _, draining := range []*dir{nil, d} {
		batch := d.tier.victims(draining)
		if len(batch) > evictBatch {
			t.Errorf("a batch of %d", len(batch))
		}
		for _, v := range batch {
			p.evict(v)
		}
	}
	if d.mu.used > quota*7/10 {
		t.Errorf("%d blocks are left", len(p.blocks))
	}
}

func TestScrubbingAPackReadsNeighborsAtOnce(t *testing.T) {
	o := packing(t.TempDir(), 64*mib)
	reads := counting(&o, "open", ".pack")
	c := mustOpen(t, o)
	fetchTiny(t, c, numbers(1, 1000))
	reads.Store(0)
	if scrubOnce(c); reads.Load() != 2 || c.Stats().Scrubbed != 1000*1003/2 {
		t.Errorf("%d reads, %+v", reads.Load(), c.Stats())
	}
}

// BenchmarkEpochsOfSmallFiles reports the hits of a full cache whose history is a sample, and its memory.
func BenchmarkEpochsOfSmallFiles(b *testing.B) {
	const files = 200_000
	for _, times := range []int64{2, 6} {
		b.Run(fmt.Sprint(times, "-times-the-cache"), func(b *testing.B) {
			o := packing(b.TempDir(), files*(pageSize+nameSpace)*10/8)
			c, r, hits := mustOpen(b, o), rand.New(rand.NewPCG(1, 2)), 0
			for b.Loop() {
				hits = fetchTiny(b, c, shuffled(r, 1, times*files))
			}
			var m runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&m)
			b.ReportMetric(float64(hits)/files, "hits/room")
			b.ReportMetric(float64(m.HeapAlloc)/files, "B/file")
		})
	}
}

var startFiles = flag.Int64("files", 300_000, "small files that BenchmarkStart caches")

// BenchmarkStart measures from Open to the first hit and the list for the masters, and the live heap for each file.
func BenchmarkStart(b *testing.B) {
	o := packing(b.TempDir(), 1<<40)
	c := mustOpen(b, o)
	for id := range *startFiles {
		fetch(b, c, tiny(id<<24|0xffffff))
	}
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc)
	}
	b.Logf("%.1f B/file after filling", heap()/float64(*startFiles))
	for _, end := range []string{"killed", "closed"} {
		b.Run(end, func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				if end == "killed" {
					kill(c)
				}
				c.Close()
				b.StartTimer()
				var err error
				if c, err = Open(o); err != nil || int64(len(listed(c))) != *startFiles || !fetch(b, c, tiny(0xffffff)) {
					b.Fatal("files are missing", err)
				}
			}
		})
	}
	c.Close()
}

// Whatever a catalog says, also with valid checksums, the cache opens and returns no wrong byte.
func FuzzCatalog(f *testing.F) {
	f.Add(uint16(40), []byte{0xff}, []byte{})
	f.Add(uint16(0), []byte{}, (&savedBlock{info: tiny(3), place: 1}).append(nil, entryPacked))
	f.Fuzz(func(t *testing.T, at uint16, damage, entries []byte) {
		path := t.TempDir()
		o := packing(path, 16*mib)
		c := mustOpen(t, o)
		fetchTiny(t, c, numbers(1, 5))
		c.Close()
		file := filepath.Join(path, catalogName)
		b, _ := os.ReadFile(file)
		b = append(b, frameOf(entries)...)
		copy(b[int(at)%len(b):], damage)
		if err := os.WriteFile(file, b, 0o600); err != nil {
			t.Fatal(err)
		}
		fetchTiny(t, mustOpen(t, o), numbers(1, 5))
	})
}
